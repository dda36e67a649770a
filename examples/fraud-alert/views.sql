CREATE SOURCE payments (cardId text, data STRUCT<amount numeric(9, 2), paidAt timestamptz>,
  paid_at AS data.paidAt, WATERMARK FOR paid_at AS paid_at - INTERVAL '5 minutes');

-- The payments of a card until it has not paid for a minute.
CREATE MATERIALIZED VIEW bursts WITH (key = 'cardId, window_start') AS
  SELECT cardId, window_start, count(*) AS payments, sum(data.amount) AS total
  FROM session(payments, paid_at, INTERVAL '1 minute', cardId)
  GROUP BY cardId, window_start, window_end HAVING count(*) >= 3;

CREATE ALERT fraud ON bursts;
