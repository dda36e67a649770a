# yaml-language-server: $schema=../ottla.schema.json
name: stock-as-of

topics:
  - name: stock_moves
    settings:
      retention.ms: -1
