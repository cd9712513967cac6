# docker compose reads this after compose.yaml.
services:
  orders:
    restart: always
    environment:
      SITE: ${REDFLAG_LABEL_site:-none} # the label of each machine
