CREATE SOURCE positions (truck text, gps STRUCT<lat double precision, lon double precision>, seen_at timestamptz);

-- A late position does not move its truck back.
CREATE MATERIALIZED VIEW trucks AS
  SELECT DISTINCT ON (truck) truck, gps.lat, gps.lon FROM positions ORDER BY truck, seen_at DESC;
