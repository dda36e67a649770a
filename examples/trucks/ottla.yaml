# yaml-language-server: $schema=../ottla.schema.json
name: trucks

topics:
  - name: positions

connectors:
  - name: archive
    preset: s3
    settings:
      topics: positions
      s3.bucket.name: archive
      store.url: http://localhost:9000
      aws.access.key.id: ${secret.ARCHIVE_AWS_ACCESS_KEY_ID}
      aws.secret.access.key: ${secret.ARCHIVE_AWS_SECRET_ACCESS_KEY}
      flush.size: 3
