# yaml-language-server: $schema=../ottla.schema.json
name: page-views

topics:
  - name: page_views
