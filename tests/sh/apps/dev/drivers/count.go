// count DRIVER URL: as count.py. It holds one connection, so database/sql can't hide an error.
package main

import (
	"context"
	"database/sql"
	"fmt"
	"os"
	"os/exec"

	_ "github.com/jackc/pgx/v4/stdlib"
	_ "github.com/lib/pq"
)

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func main() {
	ctx := context.Background()
	db, err := sql.Open(os.Args[1], os.Args[2])
	check(err)
	conn, err := db.Conn(ctx)
	check(err)
	count := func() {
		var n int
		check(conn.QueryRowContext(ctx, "select count(*) from orders where id > $1", 0).Scan(&n))
		fmt.Println(n)
	}
	count()
	check(exec.Command("git", "switch", "-q", "-").Run())
	count()
}
