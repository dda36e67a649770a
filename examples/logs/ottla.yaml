# yaml-language-server: $schema=../ottla.schema.json
name: logs

topics:
  - name: logs

connectors:
  - name: search
    preset: opensearch
    settings:
      topics: logs
      connection.url: http://localhost:9200
