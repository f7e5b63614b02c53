- name: Check that the packages have one version
  when: redlatch_tool_packages | length != 1
  ansible.builtin.fail:
    msg: "{{ redlatch_package_folder }} must have the packages of exactly one version. Correct it, or set redlatch_packages."
