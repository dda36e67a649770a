# shellcheck shell=bash
# What the commands of all recordings can use. A change here must keep their results.
set -o pipefail
export PGHOST=localhost PGUSER=postgres PGPASSWORD=secret
export SHOP='database.hostname=localhost database.user=postgres database.password=secret database.dbname=shop'
export ROWS='transforms=row transforms.row.type=io.debezium.transforms.ExtractNewRecordState'

# http METHOD PORT/PATH [BODY [CONTENT_TYPE]] prints the response and its status.
http() {
  curl --silent --write-out '\n%{http_code}\n' --request "$1" "http://localhost:$2" \
    ${3:+--header "Content-Type: ${4:-application/json}" --data "$3"}
}

# Prints the rows of a query at the node's PostgreSQL port.
query() {
  psql --no-psqlrc --no-align --tuples-only --pset null=NULL --port 5433 --username anonymous --command "$1"
}

# Prints the name and the type of each column of a topic at that port.
columns() {
  query "select column_name, data_type from information_schema.columns
    where table_name = '$1' and left(column_name, 1) <> '_' order by ordinal_position"
}

# Prints the sorted rows of a pull query.
pull() {
  ottla sql --format csv -e "$1" | tail -n +2 | sort
}

# Prints the types and the rows of the pull query on standard input.
typed_pull() {
  python3 -c 'import json, sys; print(json.dumps({"sql": sys.stdin.read()}))' |
    curl --silent --fail --data @- http://localhost:8088/query-stream | sed -E '1s/.*"columnTypes":(\[[^]]*\]).*/\1/'
}
