---
- name: Install RedFlag agents, and let apt and dnf fetch packages through the mesh
  hosts: all
  become: true
  vars:
    redflag_package: "{{ redflag_packages[ansible_facts.pkg_mgr] }}"
  tasks:
    - name: Copy the package
      ansible.builtin.copy:
        src: "{{ redflag_package }}"
        dest: "/var/cache/{{ redflag_package | basename }}"
        mode: "0644"

    - name: Install the package with apt
      ansible.builtin.apt:
        deb: "/var/cache/{{ redflag_package | basename }}"
      when: ansible_facts.pkg_mgr == "apt"

    - name: Install the package with dnf
      ansible.builtin.dnf:
        name: "/var/cache/{{ redflag_package | basename }}"
        disable_gpg_check: true # it comes from the machine that runs Ansible
      when: ansible_facts.pkg_mgr == "dnf"

    - name: Create the folder for the configuration
      ansible.builtin.file:
        path: /etc/redflag
        state: directory
        mode: "0755"

    - name: Configure the agent
      ansible.builtin.template:
        src: agent.yaml.j2
        dest: /etc/redflag/agent.yaml
        mode: "0644"
      register: configuration

    - name: Look whether the agent is enrolled
      ansible.builtin.stat:
        path: /var/lib/redflag-agent/identity/cert.pem
      register: certificate

    # A machine that could not enrol in time gets the token of the next run.
    - name: Write the token for the enrolment
      ansible.builtin.copy:
        content: "REDFLAG_TOKEN={{ lookup('ansible.builtin.env', 'REDFLAG_TOKEN') }}\n"
        dest: /etc/redflag/agent.env
        mode: "0600"
      no_log: true
      when:
        - not certificate.stat.exists
        - lookup('ansible.builtin.env', 'REDFLAG_TOKEN') != ''
      register: token

    - name: Start the agent
      ansible.builtin.systemd_service:
        name: redflag-agent
        enabled: true
        state: "{{ 'restarted' if configuration is changed or token is changed else 'started' }}"

    - name: Let the package manager fetch packages through the agent
      ansible.builtin.command:
        cmd: redflag agent packages enable
      changed_when: false # it can be repeated
