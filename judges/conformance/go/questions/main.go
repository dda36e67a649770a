// Command questions prints what pgx sees on each server. Usage: questions PORT...
// See `program` in python/questions/clients.py.
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"
)

var (
	ctx   = context.Background()
	input = bufio.NewScanner(os.Stdin)
)

func main() {
	time.Local = time.UTC
	for _, port := range os.Args[1:] {
		fmt.Println("@", port)
		for _, mode := range []string{"cache_statement", "cache_describe", "describe_exec", "exec", "simple_protocol"} {
			run(port, mode, "types and parameters in the mode "+mode, types)
		}
		run(port, "cache_statement", "a batch in a transaction", batch)
		run(port, "cache_statement", "a cached statement follows a topic", changes)
	}
}

func run(port, mode, name string, body func(*pgx.Conn) error) {
	fmt.Println("#", name)
	connection, err := pgx.Connect(ctx, "postgres://postgres@127.0.0.1:"+port+"/clients?default_query_exec_mode="+mode)
	if err == nil {
		err = errors.Join(connection.Ping(ctx), body(connection), connection.Close(ctx))
	}
	if err != nil {
		fmt.Println("failed:", strings.ReplaceAll(err.Error(), "\n", " "))
	}
}

// show prints each row with its columns sorted by name, since PostgreSQL puts a new column last.
func show(rows pgx.Rows, err error) error {
	if err != nil {
		return err
	}
	maps, err := pgx.CollectRows(rows, pgx.RowToMap)
	for _, row := range maps {
		for name, value := range row {
			if number, is := value.(pgtype.Numeric); is {
				row[name], _ = number.Value()
			}
		}
		fmt.Println(row)
	}
	return err
}

// types leaves the types of the parameters to the server, as most programs with pgx do.
func types(connection *pgx.Conn) error {
	noon := time.Date(2026, 3, 29, 12, 0, 0, 0, time.UTC)
	return errors.Join(
		show(connection.Query(ctx, "select * from things where id <= $1 order by id", 30)),
		show(connection.Query(ctx, `select id from things
			where name <> $1 and price >= $2 and ratio < $3 and is_new = $4 and _time between $5 and $6 and big > $7 order by id limit $8`,
			"it's", 0.05, 0.9, true, noon, noon.Add(30*time.Hour), int64(-1)<<61, 20)),
		show(connection.Query(ctx, `select "userId", count(*) from "page-views" where "userId" = any($1) and page like $2 || '%' group by 1 order by 1`,
			[]int64{1, 3, 99}, "/c")),
	)
}

func batch(connection *pgx.Conn) error {
	return pgx.BeginTxFunc(ctx, connection, pgx.TxOptions{AccessMode: pgx.ReadOnly}, func(transaction pgx.Tx) error {
		batch := &pgx.Batch{}
		for id := range 3 {
			batch.Queue("select name, day from things where id = $1", id+1).Query(func(rows pgx.Rows) error { return show(rows, nil) })
		}
		return transaction.SendBatch(ctx, batch).Close()
	})
}

func changes(connection *pgx.Conn) error {
	for _, change := range []string{"create", "widen", "drop", "replace", "drop"} {
		fmt.Println("!", change)
		input.Scan()
		// A statement whose columns have changed may fail once, after which pgx prepares it again.
		var refusal *pgconn.PgError
		err := show(connection.Query(ctx, "select * from moving order by 1"))
		if errors.As(err, &refusal) && refusal.Code == "0A000" {
			err = show(connection.Query(ctx, "select * from moving order by 1"))
		}
		if errors.As(err, &refusal) {
			fmt.Println(refusal.Code)
		} else if err != nil {
			return err
		}
	}
	return nil
}
