# yaml-language-server: $schema=../ottla.schema.json
boards:
  - name: demo
    title: Demo shop
    tiles:
      - title: Orders, last hour
        view: number
        seconds: 2
        sql: |-
          select count(*) as orders from demo_orders
          where _time > now() - interval '1 hour'
      - title: Revenue in €, last hour
        view: number
        seconds: 2
        sql: |-
          select sum(total) as revenue from demo_orders
          where _time > now() - interval '1 hour'
      - title: Page views, last minute
        view: number
        seconds: 2
        sql: |-
          select count(*) as views from demo_page_views
          where _time > now() - interval '1 minute'
      - title: Declines, last hour
        view: number
        seconds: 2
        sql: |-
          select count(*) as declined from demo_payments
          where _time > now() - interval '1 hour' and status = 'declined'
      - title: Payments per minute, in €
        view: line
        seconds: 5
        sql: |-
          select minute, status, amount from demo_minutes
          where minute between now() - interval '1 hour' and now() - interval '1 minute' order by 1, 2
      - title: Top ten pages, last hour
        view: bars
        seconds: 5
        sql: select page, views from demo_top_pages order by views desc
      - title: New orders
        seconds: 2
        sql: |-
          select _time as time, customer, product, total from demo_orders
          where _time > now() - interval '5 minutes' order by id desc limit 7
      - title: 'Fraud: declined three times in a minute'
        seconds: 5
        sql: select minute, card, attempts from demo_suspects order by minute desc limit 7
      - title: Stock as of a week ago
        view: bars
        seconds: 5
        sql: |-
          select product, sum(quantity) as stock from demo_stock
          where _time < now() - interval '7 days' group by product order by stock desc
      - title: Trucks
        seconds: 2
        sql: |-
          select distinct on (truck) truck, destination, km_left, speed from demo_trucks
          where _time > now() - interval '1 minute' order by truck, _time desc
