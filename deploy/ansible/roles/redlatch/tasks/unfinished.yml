# A host that becomes unreachable runs no `rescue`, and Ansible goes on with the next host. So that host stops the play.
- name: Say how to go on or back
  vars:
    redlatch_unfinished: "{% for it in redlatch_parties if hostvars[it].redlatch_is_unfinished | d(false) %}{{ it }}{% endfor %}"
  when: redlatch_unfinished is truthy
  ansible.builtin.fail:
    msg: >-
      The upgrade has stopped at {{ redlatch_unfinished }}, and restarts nothing else.
      {% for it in hostvars[redlatch_unfinished].redlatch_status.answer.problems | d([]) %}{{ it.text }}. {% endfor -%}
      To find the cause, run redlatch status, and on that host redlatch doctor. To go on, repeat this command.
      To go back, stop the unit of a faulty party, and repeat it with -e redlatch_packages=OLD_FOLDER.
      That works until redlatch raise-level.
