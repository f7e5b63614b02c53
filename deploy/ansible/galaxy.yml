namespace: redlatch
name: organism
version: 1.1.0
readme: README.md
authors: [redlatch]
description: Founds, grows, upgrades and backs up a redlatch organism
license: [Apache-2.0]
repository: ""
tags: [infrastructure, security]
