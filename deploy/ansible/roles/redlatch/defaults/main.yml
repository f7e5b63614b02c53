# docs/operate/ansible.md explains these variables.
redlatch_packages: packages
redlatch_release: release
redlatch_backups: backups
redlatch_wait: 3600
redlatch_health_wait: 180
redlatch_install: {}
redlatch_admit: {}
redlatch_days: 365
