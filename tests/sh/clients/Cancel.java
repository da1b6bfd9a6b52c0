// Connects by JDBC, and cancels a statement. Prints the answer to a query, and the SQLSTATE.
import java.sql.*;

public class Cancel {
    static int stalls;

    // On a busy machine, Java may load its TLS for longer than the gateway waits for a greeting.
    static Connection connect(String url) throws SQLException {
        long began = System.nanoTime();
        try {
            return DriverManager.getConnection(url, System.getenv("PGUSER"),
                                               System.getenv("PGPASSWORD"));
        } catch (SQLException e) {
            if (System.nanoTime() - began < 10_000_000_000L || ++stalls > 3)
                throw e;
            return connect(url);
        }
    }

    public static void main(String[] args) throws Exception {
        try (Connection c = connect(args[0])) {
            ResultSet rows = c.createStatement().executeQuery("select count(*) from items");
            rows.next();
            System.out.println(rows.getInt(1));
            Statement sleep = c.createStatement();
            Thread canceller = new Thread(() -> {
                try {
                    while (!new java.io.File(args[1]).exists())
                        Thread.sleep(20);
                    sleep.cancel();
                } catch (Exception e) {
                    throw new RuntimeException(e);
                }
            });
            canceller.start();
            try {
                sleep.execute("select pg_sleep(600)");
            } catch (SQLException e) {
                System.out.println(e.getSQLState());
            }
        }
    }
}
