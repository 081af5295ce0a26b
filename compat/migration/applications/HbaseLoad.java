import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.stream.Collectors;
import org.apache.hadoop.hbase.TableName;
import org.apache.hadoop.hbase.client.Admin;
import org.apache.hadoop.hbase.client.ColumnFamilyDescriptorBuilder;
import org.apache.hadoop.hbase.client.Connection;
import org.apache.hadoop.hbase.client.ConnectionFactory;
import org.apache.hadoop.hbase.client.Put;
import org.apache.hadoop.hbase.client.RegionLocator;
import org.apache.hadoop.hbase.client.Result;
import org.apache.hadoop.hbase.client.ResultScanner;
import org.apache.hadoop.hbase.client.Table;
import org.apache.hadoop.hbase.client.TableDescriptorBuilder;
import org.apache.hadoop.hbase.util.Bytes;

/**
 * Writes rows to HBase, and checks that scans return exactly those rows. It needs hbase-site.xml on its class path.
 *
 * <p>Each line of input is a request. "table NAME" creates a table of two regions, and starts writing to both.
 * "ports NAME" prints the ports of a table's region servers. "count" prints the number of acknowledged rows. "end"
 * scans all tables, prints the figures and exits.
 */
public final class HbaseLoad {
    private static final long PERIOD_MS = 10;
    private static final byte[] FAMILY = Bytes.toBytes("f");
    private static final byte[] COLUMN = Bytes.toBytes("number");
    /** The row keys of the second region start with this, and those of the first with "even". */
    private static final String SPLIT_KEY = "odd";

    private record Row(TableName table, String key, int value) {}

    private final Connection connection;
    private final List<TableName> tables = new CopyOnWriteArrayList<>();
    private final Set<Row> acknowledged = ConcurrentHashMap.newKeySet();
    private volatile boolean ending;

    public static void main(String[] arguments) throws Exception {
        // HBase's client retries by itself, so any error that it reports fails the test.
        Thread.setDefaultUncaughtExceptionHandler((thread, failure) -> {
            failure.printStackTrace();
            System.exit(1);
        });
        new HbaseLoad().run();
    }

    private HbaseLoad() throws IOException {
        connection = ConnectionFactory.createConnection();
    }

    private void run() throws Exception {
        Thread writer = new Thread(this::write);
        writer.start();
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
        String line;
        while ((line = input.readLine()) != null && !line.equals("end")) {
            String[] request = line.split(" ");
            System.out.println(switch (request[0]) {
                case "table" -> create(TableName.valueOf(request[1]));
                case "ports" -> ports(TableName.valueOf(request[1]));
                case "count" -> Integer.toString(acknowledged.size());
                default -> throw new IllegalArgumentException("unknown request: " + line);
            });
        }
        ending = true;
        writer.join();
        Set<Row> found = scan();
        long lost = acknowledged.stream().filter(row -> !found.contains(row)).count();
        long unexpected = found.stream().filter(row -> !acknowledged.contains(row)).count();
        System.out.printf("written=%d; lost=%d; unexpected=%d%n", acknowledged.size(), lost, unexpected);
        System.exit(0);
    }

    private String create(TableName name) throws IOException {
        long began = System.currentTimeMillis();
        var table = TableDescriptorBuilder.newBuilder(name).setColumnFamily(ColumnFamilyDescriptorBuilder.of(FAMILY));
        try (Admin admin = connection.getAdmin()) {
            admin.createTable(table.build(), new byte[][] {Bytes.toBytes(SPLIT_KEY)});
        }
        tables.add(name);
        return "table " + name + " created in " + (System.currentTimeMillis() - began) + " ms";
    }

    private String ports(TableName name) throws IOException {
        try (RegionLocator locator = connection.getRegionLocator(name)) {
            locator.clearRegionLocationCache();
            return locator.getAllRegionLocations().stream()
                    .map(location -> Integer.toString(location.getPort()))
                    .collect(Collectors.joining(" "));
        }
    }

    private void write() {
        try {
            for (int number = 0; !ending; number++) {
                String key = (number % 2 == 0 ? "even" : SPLIT_KEY) + number;
                for (TableName name : tables) {
                    try (Table table = connection.getTable(name)) {
                        table.put(new Put(Bytes.toBytes(key)).addColumn(FAMILY, COLUMN, Bytes.toBytes(number)));
                    }
                    acknowledged.add(new Row(name, key, number));
                }
                Thread.sleep(PERIOD_MS);
            }
        } catch (IOException | InterruptedException failure) {
            throw new IllegalStateException(failure);
        }
    }

    private Set<Row> scan() throws IOException {
        Set<Row> rows = new HashSet<>();
        for (TableName name : tables) {
            try (Table table = connection.getTable(name); ResultScanner scanner = table.getScanner(FAMILY)) {
                for (Result result : scanner) {
                    rows.add(new Row(name, Bytes.toString(result.getRow()), Bytes.toInt(result.value())));
                }
            }
        }
        return rows;
    }
}
