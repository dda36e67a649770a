# yaml-language-server: $schema=../ottla.schema.json
name: mails

topics:
  - name: mails
