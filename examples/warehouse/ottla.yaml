# yaml-language-server: $schema=../ottla.schema.json
name: warehouse

pipelines:
  - name: shop
    from: postgres://postgres:${secret.SHOP_DATABASE_PASSWORD}@localhost/shop
    to: clickhouse://loader:${secret.SHOP_SINK_PASSWORD}@localhost/shop
    format: avro
