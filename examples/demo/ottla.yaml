# yaml-language-server: $schema=../ottla.schema.json
name: demo
