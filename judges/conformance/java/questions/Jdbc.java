import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.math.BigDecimal;
import java.nio.charset.StandardCharsets;
import java.sql.*;
import java.time.LocalDate;
import java.time.OffsetDateTime;
import java.util.*;

/** Prints what PostgreSQL's JDBC driver sees on each server. Usage: Jdbc PORT... See `program` in python/questions/clients.py. */
public class Jdbc {
    static final PrintStream OUT = new PrintStream(System.out, true, StandardCharsets.UTF_8);
    static final BufferedReader IN = new BufferedReader(new InputStreamReader(System.in));

    /** From its sixth run on, the driver has the server prepare a statement, and asks for binary values. */
    static final int RUNS = 8;

    interface Case {
        void run(Connection connection) throws Exception;
    }

    public static void main(String[] ports) {
        // The driver passes this zone to the server.
        TimeZone.setDefault(TimeZone.getTimeZone("Europe/Berlin"));
        for (String port : ports) {
            OUT.println("@ " + port);
            run(port, "all types, before and after the server prepares the statement", Jdbc::types);
            run(port, "parameters of all types", Jdbc::parameters);
            run(port, "the types of parameters and columns before a run", Jdbc::descriptions);
            run(port, "the columns of a result", Jdbc::resultColumns);
            run(port, "a fetch size and a limit of rows", Jdbc::pieces);
            run(port, "what a pool does with a connection", Jdbc::pool);
            run(port, "a query timeout", Jdbc::timeout);
            run(port, "getSchemas", connection -> print(connection.getMetaData().getSchemas(), "TABLE_SCHEM"));
            run(port, "getTables", Jdbc::tables);
            run(port, "getColumns", Jdbc::columns);
            run(port, "getPrimaryKeys", connection -> print(connection.getMetaData().getPrimaryKeys(null, "public", "things")));
            run(port, "getImportedKeys", connection -> print(connection.getMetaData().getImportedKeys(null, "public", "things")));
            run(port, "getIndexInfo", connection -> print(connection.getMetaData().getIndexInfo(null, "public", "things", false, true)));
            run(port, "a prepared statement follows a topic", Jdbc::changes);
        }
    }

    static void run(String port, String name, Case body) {
        OUT.println("# " + name);
        try (Connection connection = DriverManager.getConnection("jdbc:postgresql://127.0.0.1:" + port + "/clients", "postgres", "")) {
            body.run(connection);
        } catch (Exception error) {
            OUT.println("failed: " + error.toString().replace('\n', ' '));
        }
    }

    /** Prints these columns of each row, or else all. */
    static void print(ResultSet rows, String... names) throws SQLException {
        while (rows.next()) {
            List<Object> values = new ArrayList<>();
            for (String name : names) values.add(rows.getObject(name));
            for (int column = 1; names.length == 0 && column <= rows.getMetaData().getColumnCount(); column++) values.add(rows.getObject(column));
            OUT.println(values);
        }
        OUT.println("end");
    }

    static void types(Connection connection) throws SQLException {
        PreparedStatement statement = connection.prepareStatement("select * from things where id % ? = ? order by id");
        for (int run = 0; run < RUNS; run++) {
            statement.setInt(1, RUNS);
            statement.setLong(2, run);
            print(statement.executeQuery());
        }
    }

    static void parameters(Connection connection) throws SQLException {
        PreparedStatement statement = connection.prepareStatement(
            "select count(*) filter (where name = ?), count(*) filter (where price > ?), count(*) filter (where ratio < ?), count(*) filter (where is_new = ?),"
                + " count(*) filter (where day < ?), count(*) filter (where day > ?), count(*) filter (where seen > ?), count(*) filter (where _time < ?),"
                + " count(*) filter (where id = any(?)), count(*) filter (where big is not distinct from ?) from things");
        for (int run = 0; run < RUNS; run++) {
            statement.setString(1, run % 2 == 0 ? "it's" : "Größe 東京");
            statement.setBigDecimal(2, new BigDecimal("0.01").multiply(BigDecimal.valueOf(run)));
            statement.setDouble(3, run / 8.0);
            statement.setBoolean(4, run % 2 == 0);
            statement.setDate(5, java.sql.Date.valueOf("199" + run + "-01-01"));
            statement.setObject(6, LocalDate.of(2000 + run, 1, 1));
            statement.setTimestamp(7, Timestamp.valueOf("2026-03-29 1" + run + ":00:00.5"));
            statement.setObject(8, OffsetDateTime.parse("2026-03-29T10:00:00-05:00").plusHours(run));
            statement.setArray(9, connection.createArrayOf("int4", new Integer[] {run, 20, 999}));
            statement.setNull(10, Types.BIGINT);
            print(statement.executeQuery());
        }
    }

    static void descriptions(Connection connection) throws SQLException {
        PreparedStatement statement = connection.prepareStatement("select name, count(*) from things where id = ? and day > ? and name <> ? group by 1 limit ?");
        ParameterMetaData parameters = statement.getParameterMetaData();
        for (int index = 1; index <= parameters.getParameterCount(); index++) OUT.println(parameters.getParameterTypeName(index));
        for (int column = 1; column <= 2; column++) OUT.println(statement.getMetaData().getColumnTypeName(column));
    }

    static void resultColumns(Connection connection) throws SQLException {
        ResultSetMetaData columns = connection.createStatement().executeQuery("select * from things limit 1").getMetaData();
        for (int column = 1; column <= columns.getColumnCount(); column++) {
            OUT.println(List.of(columns.getColumnLabel(column), columns.getColumnTypeName(column), columns.getPrecision(column), columns.getScale(column),
                columns.isAutoIncrement(column), columns.isNullable(column) != ResultSetMetaData.columnNoNulls));
        }
    }

    static void pieces(Connection connection) throws SQLException {
        connection.setAutoCommit(false);
        Statement statement = connection.createStatement();
        statement.setFetchSize(50);
        ResultSet open = statement.executeQuery("select id, name from things order by id");
        Statement other = connection.createStatement();
        other.setMaxRows(3);
        print(other.executeQuery("select id from things order by id desc"));
        print(open);
        connection.commit();
    }

    static void pool(Connection connection) throws SQLException {
        OUT.println(List.of(connection.isValid(30), connection.getSchema(), connection.getCatalog(), connection.getMetaData().getDatabaseProductName()));
        OUT.println(connection.getTransactionIsolation());
        connection.setTransactionIsolation(Connection.TRANSACTION_READ_COMMITTED);
        connection.setClientInfo("ApplicationName", "a pool");
        connection.setSchema("public");
        connection.setReadOnly(true);
        connection.setAutoCommit(false);
        print(connection.createStatement().executeQuery("select count(*), current_setting('application_name') from things"));
        connection.rollback();
        connection.setAutoCommit(true);
        connection.createStatement().execute("discard all");
        OUT.println(connection.isValid(30));
    }

    static void timeout(Connection connection) throws SQLException {
        Statement statement = connection.createStatement();
        statement.setQueryTimeout(1);
        try {
            statement.executeQuery("select count(*) from things a, things b, things c, things d, things e where (a.id + b.id + c.id + d.id + e.id) % 1009 = 7");
        } catch (SQLException error) {
            OUT.println(error.getSQLState());
        }
        print(connection.createStatement().executeQuery("select count(*) from things"));
    }

    static void tables(Connection connection) throws SQLException {
        print(connection.getMetaData().getTables(null, null, "%", new String[] {"TABLE", "VIEW"}), "TABLE_SCHEM", "TABLE_NAME", "TABLE_TYPE");
        print(connection.getMetaData().getTables(null, "public", "th%", null), "TABLE_NAME", "REMARKS");
    }

    static void columns(Connection connection) throws SQLException {
        print(connection.getMetaData().getColumns(null, "public", "%", "%"),
            "TABLE_NAME", "COLUMN_NAME", "DATA_TYPE", "TYPE_NAME", "COLUMN_SIZE", "DECIMAL_DIGITS", "ORDINAL_POSITION", "IS_NULLABLE", "IS_AUTOINCREMENT");
    }

    static void changes(Connection connection) throws Exception {
        PreparedStatement statement = connection.prepareStatement("select * from moving order by 1");
        for (String change : List.of("create", "widen", "drop", "replace", "drop")) {
            OUT.println("! " + change);
            IN.readLine();
            for (int run = 0; run < (change.equals("create") ? RUNS : 1); run++) {
                try (ResultSet rows = statement.executeQuery()) {
                    while (rows.next()) {
                        // PostgreSQL puts a new column last.
                        Map<String, Object> row = new TreeMap<>();
                        for (int column = 1; column <= rows.getMetaData().getColumnCount(); column++) row.put(rows.getMetaData().getColumnLabel(column), rows.getObject(column));
                        OUT.println(row);
                    }
                } catch (SQLException error) {
                    OUT.println(error.getSQLState());
                }
            }
        }
    }
}
