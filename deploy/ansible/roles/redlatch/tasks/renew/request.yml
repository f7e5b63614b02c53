# After an expiry no node answers, and the renewal must still work.
- name: Ask who is revoked
  register: redlatch_governance
  failed_when: false
  redlatch.organism.tool:
    words: ["{{ redlatch_client }}", governance]
    reads: true

- name: Gather the enrolments, with those of the folder people
  vars:
    redlatch_revoked: "{{ redlatch_governance.answer.subjects | d([]) | selectattr('revoked') | map(attribute='subject') | list }}"
  changed_when: true
  ansible.builtin.shell:
    chdir: "{{ redlatch_public }}"
    cmd: |
      set -e
      mkdir -p renewal
      cp {{ redlatch_has.folder | quote }}/genesis.cbor {{ q('fileglob', inventory_dir ~ '/people/*.enrol') | map('quote') | join(' ') }} renewal
      for name in {{ redlatch_revoked | map('quote') | join(' ') }}; do rm -f "renewal/$name.enrol"; done
      for name in {{ redlatch_by_authority | map('quote') | join(' ') }}; do cp "$name.enrol" renewal; done

- name: Stop for the authority's signatures
  ansible.builtin.fail:
    msg:
      - No server has changed. Bring the folder {{ redlatch_public }}/renewal to the root, and enter it.
      - "There: redlatch certificate issue *.enrol --authority /media/a --organism genesis.cbor --days {{ redlatch_days }} --out new"
      - Compare the fingerprints with those that the root has signed. Put the folder new into renewal, and repeat this command.
