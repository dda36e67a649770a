# yaml-language-server: $schema=../ottla.schema.json
topics:
  - name: demo_fraud
    partitions: 1
    settings:
      message.timestamp.type: CreateTime
      retention.ms: 30d

  - name: demo_orders
    partitions: 1
    settings:
      message.timestamp.type: CreateTime
      retention.ms: 30d

  - name: demo_page_views
    partitions: 1
    settings:
      message.timestamp.type: CreateTime
      retention.ms: 30d

  - name: demo_payments
    partitions: 1
    settings:
      message.timestamp.type: CreateTime
      retention.ms: 30d

  - name: demo_sales
    partitions: 1
    settings:
      message.timestamp.type: CreateTime
      retention.ms: 30d

  - name: demo_stock
    partitions: 1
    settings:
      message.timestamp.type: CreateTime
      retention.ms: -1

  - name: demo_trucks
    partitions: 1
    settings:
      message.timestamp.type: CreateTime
      retention.ms: 30d
