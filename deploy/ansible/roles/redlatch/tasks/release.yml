# Runs on the operator's machine before any host changes: each package must be that of a verified release.
- name: Check that the release is there
  when: ([inventory_dir, redlatch_release] | path_join) is not directory
  ansible.builtin.fail:
    msg: >-
      The folder {{ redlatch_release }} is missing, and no server has changed. Put the release's folder beside the inventory.
      To install packages that no release proves, add -e redlatch_release=none.

- name: Verify the release, and compare the packages
  register: redlatch_compared
  redlatch.organism.tool:
    words:
      - "{{ redlatch_client }}"
      - [upgrade, check]
      - release: "{{ [inventory_dir, redlatch_release] | path_join }}"
        policy: "{{ [[inventory_dir, redlatch_release_policy] | path_join] if redlatch_release_policy is defined else [] }}"
        packages: "{{ redlatch_package_folder }}"
    reads: true

- name: Check that each package was released
  when: redlatch_compared.answer.release.differing_packages != []
  ansible.builtin.fail:
    msg: >-
      These packages are not those of the release: {{ redlatch_compared.answer.release.differing_packages | join(', ') }}.
      No server has changed. Take them from {{ redlatch_release }}/files.
