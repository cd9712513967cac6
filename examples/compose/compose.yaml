# A shop that writes its orders beside this file: curl -d "2 x tea" http://127.0.0.1:8080/cgi-bin/order
name: shop
include: [migrate.yaml]
services:
  orders:
    image: busybox:1.37
    network_mode: host
    command: [httpd, -f, -p, "${LISTEN}", -h, /www]
    stop_grace_period: 1s # httpd ignores the request to stop
    volumes:
      - ./www:/www:ro
      - ./data:/data
      - invoices:/invoices
    depends_on:
      migrate: {condition: service_completed_successfully}
volumes:
  invoices: {}
