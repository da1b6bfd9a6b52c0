// Count.java URL: as count.py, with JDBC, whose URLs can't have a user before the host.
import java.net.URI;
import java.sql.DriverManager;

public class Count {
    public static void main(String[] args) throws Exception {
        var login = new URI(args[0]).getUserInfo().split(":");
        var url = "jdbc:postgresql://" + args[0].split("@")[1] + "?prepareThreshold=1";
        var count = DriverManager.getConnection(url, login[0], login[1])
            .prepareStatement("select count(*) from orders");
        for (int i = 0; i < 2; i++) {
            if (i > 0)
                new ProcessBuilder("git", "switch", "-q", "-").start().waitFor();
            var rows = count.executeQuery();
            rows.next();
            System.out.println(rows.getLong(1));
        }
    }
}
