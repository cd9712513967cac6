---
- name: Install RedFlag, and enrol the machines
  hosts: all
  become: true
  vars:
    redflag_package: "{{ redflag_packages['deb' if ansible_facts.pkg_mgr == 'apt' else 'rpm'] }}"
    redflag_token: "{{ lookup('ansible.builtin.env', 'REDFLAG_TOKEN') }}"
  tasks:
    - name: Require a package
      ansible.builtin.assert:
        that: redflag_package is string and "," not in redflag_package
        fail_msg: "dist/ has no package, or several. Run make package, or name one in group_vars/all.yml."
        quiet: true

    - name: Copy the package
      ansible.builtin.copy:
        src: "{{ redflag_package }}"
        dest: "/var/cache/{{ redflag_package | basename }}"
        mode: "0644"

    - name: Install the package with apt
      ansible.builtin.apt:
        deb: "/var/cache/{{ redflag_package | basename }}"
      when: ansible_facts.pkg_mgr == "apt"

    # The package depends on no other, so rpm does for dnf, dnf5 and zypper.
    - name: Install the package with rpm
      ansible.builtin.command:
        argv: [rpm, --upgrade, "/var/cache/{{ redflag_package | basename }}"]
      environment: {LC_ALL: C}
      register: rpm
      changed_when: rpm.rc == 0
      failed_when: rpm.rc != 0 and "is already installed" not in rpm.stderr
      when: ansible_facts.pkg_mgr != "apt"

    - name: Look whether the machine is enrolled
      ansible.builtin.stat:
        path: /var/lib/redflag-agent/identity/cert.pem
      register: certificate

    - name: Compare the flags with those of the last enrolment
      ansible.builtin.copy: &flags
        content: "{{ redflag_flags }}\n"
        dest: /etc/redflag/ansible-flags
        mode: "0644"
      check_mode: true
      register: flags

    - name: Enrol the machine
      when:
        - flags is changed or not certificate.stat.exists
        - not ansible_check_mode
      block:
        - name: Require a token
          ansible.builtin.assert:
            that: redflag_token != ""
            fail_msg: "Run first: export REDFLAG_TOKEN=$(redflag token create --seats N)"
            quiet: true

        - name: Run redflag agent enrol
          ansible.builtin.command:
            cmd: redflag agent enrol --node {{ redflag_node }} --region {{ redflag_region | default('default') }} {{ redflag_flags }} --token -
            stdin: "{{ redflag_token }}"
          no_log: true # hides the token, but also an error, which the next task shows
          failed_when: false
          changed_when: true
          register: enrolment

        - name: Say what the machine may do
          ansible.builtin.debug:
            msg: "{{ enrolment.stdout_lines + enrolment.stderr_lines }}"
          failed_when: enrolment.rc != 0

        - name: Remember the flags
          ansible.builtin.copy: *flags

    - name: Keep the agent running
      ansible.builtin.service:
        name: redflag-agent
        enabled: true
        state: started

    - name: Let the package manager fetch packages through the agent
      ansible.builtin.command:
        cmd: redflag agent packages enable
      changed_when: false # it can be repeated
