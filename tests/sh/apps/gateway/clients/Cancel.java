// Connects by JDBC, and cancels a statement. Prints the answer to a query, and the SQLSTATE.
import java.sql.*;

public class Cancel {
    public static void main(String[] args) throws Exception {
        try (Connection c = DriverManager.getConnection(args[0], System.getenv("PGUSER"),
                                                        System.getenv("PGPASSWORD"))) {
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
