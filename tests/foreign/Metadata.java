// Reads a node with PostgreSQL's JDBC driver, as DBeaver, Metabase and Tableau do.
// Usage: java -cp postgresql.jar Metadata.java URL KEY. Prints one line for each call.

import java.sql.*;
import java.time.*;
import java.util.*;

public class Metadata {
    static void print(String call, ResultSet rows, String... columns) throws SQLException {
        var all = new ArrayList<String>();
        while (rows.next()) {
            var row = new StringJoiner(" ");
            for (var column : columns) row.add(rows.getString(column));
            all.add(row.toString());
        }
        System.out.println(call + ": " + all);
    }

    public static void main(String[] arguments) throws SQLException {
        // The driver sends this zone when it connects.
        TimeZone.setDefault(TimeZone.getTimeZone("Asia/Kolkata"));
        var connection = DriverManager.getConnection(arguments[0], "anyone", arguments[1]);
        var meta = connection.getMetaData();
        System.out.println("product: " + meta.getDatabaseProductName() + " " + meta.getDatabaseMajorVersion());
        print("catalogs", meta.getCatalogs(), "TABLE_CAT");
        print("schemas", meta.getSchemas(), "TABLE_SCHEM");
        print("tables", meta.getTables(null, null, "%", new String[] {"TABLE"}), "TABLE_SCHEM", "TABLE_NAME");
        print("time", meta.getColumns(null, "public", "events", "timestamp"), "TYPE_NAME", "IS_NULLABLE");
        print("persons", meta.getColumns(null, "public", "persons", "%s"), "COLUMN_NAME", "TYPE_NAME");
        print("primary keys", meta.getPrimaryKeys(null, "public", "events"));
        print("foreign keys", meta.getImportedKeys(null, "public", "events"));
        print("indexes", meta.getIndexInfo(null, "public", "events", false, true));
        print("functions", meta.getFunctions(null, "public", "%"));
        print("privileges", meta.getTablePrivileges(null, "public", "none"));
        System.out.println("types: " + meta.getTypeInfo().next() + " " + meta.getSQLKeywords().contains("ilike"));
        System.out.println("session: " + connection.getSchema() + " " + connection.isValid(30) + " " + meta.getMaxColumnNameLength());

        connection.setAutoCommit(false);
        connection.setReadOnly(true);
        var statement = connection.prepareStatement("SELECT actor_id, timestamp, timestamp::date AS day FROM events WHERE timestamp >= ? AND actor_id <> ? ORDER BY 1 LIMIT ?");
        statement.setFetchSize(1);
        // From the fifth time on, the statement is prepared on the server and its results are binary.
        for (int round = 0; round < 7; round++) {
            statement.setTimestamp(1, Timestamp.from(Instant.parse("2025-03-01T20:00:00Z")));
            statement.setString(2, "bob");
            statement.setInt(3, 10);
            var rows = statement.executeQuery();
            if (round % 6 == 0) print("rows", rows, "actor_id", "day");
            else if (rows.next() && round == 5) System.out.println("instant: " + rows.getTimestamp(2).toInstant());
        }
        connection.commit();
    }
}
