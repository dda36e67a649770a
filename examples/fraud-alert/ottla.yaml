# yaml-language-server: $schema=../ottla.schema.json
name: fraud-alert

topics:
  - name: payments
    settings:
      message.timestamp.type: LogAppendTime
