# Runs on the first server. One node commits nothing, so the act keeps every leaf. Persons can still raise a RED.
- name: Install nftables
  when: redlatch_people is defined or redlatch_prometheus is defined
  ansible.builtin.shell:
    cmd: set -- apt-get install --yes -o DPkg::Lock::Timeout=300 nftables; "$@" || { apt-get update && "$@"; }
    creates: /usr/sbin/nft

- name: Fetch the bundle, which has the policy for a new sentinel
  ansible.builtin.fetch: {src: /etc/redlatch/server/bundle, dest: "{{ inventory_dir }}/{{ redlatch_bundle }}", flat: true}

- name: Stop the nodes that move
  vars:
    redlatch_old_nodes: "{{ ['redlatch-'] | product(redlatch_leaving | select('match', 'node@')) | map('join') | map('quote') | join(' ') }}"
  when: redlatch_old_nodes != ''
  block:
    - name: Ask whether they run
      register: redlatch_running
      changed_when: false
      failed_when: false
      ansible.builtin.shell: set -- {{ redlatch_old_nodes }}; systemctl is-active "$@" || systemctl is-enabled "$@"

    - name: Drop an earlier draft and its act, which would lose the leaves since then
      when: redlatch_running.rc == 0
      delegate_to: "{{ redlatch_operator }}"
      changed_when: true
      ansible.builtin.shell:
        chdir: "{{ redlatch_replacement }}"
        cmd: ls -d ./*.restored || rm -rf backup found recovery-*

    - name: Stop them, also for the next boot  # noqa: command-instead-of-module
      changed_when: redlatch_running.rc == 0
      ansible.builtin.command: systemctl disable --now {{ redlatch_old_nodes }}

- name: Say how to go back
  when: redlatch_running.rc | d(1) == 0
  ansible.builtin.debug:
    msg: Nothing lands until the growth ends. To give it up, see docs/operate/growing.md#going-back.
