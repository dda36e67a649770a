CREATE SOURCE mails (id bigint, sent_at timestamptz, message STRUCT<body text>);

CREATE MODEL minilm WITH (provider = 'local', model = 'sentence-transformers/all-MiniLM-L6-v2');

CREATE MATERIALIZED VIEW meanings WITH (key = 'id') AS
  SELECT id, message.body, ai_embedding('minilm', message.body) AS meaning FROM mails;
