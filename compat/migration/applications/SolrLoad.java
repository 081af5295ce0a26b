import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Properties;
import java.util.Set;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.solr.client.solrj.SolrQuery;
import org.apache.solr.client.solrj.impl.CloudHttp2SolrClient;
import org.apache.solr.client.solrj.impl.CloudSolrClient;
import org.apache.solr.client.solrj.request.CollectionAdminRequest;
import org.apache.solr.common.SolrDocument;
import org.apache.solr.common.SolrInputDocument;
import org.apache.solr.embedded.JettyConfig;
import org.apache.solr.embedded.JettySolrRunner;

/**
 * Documents go into Solr, and each must be found. Arguments: "node", its home and its port; or "load", the servers of
 * ZooKeeper and Solr's root there.
 *
 * <p>"collection NAME" makes a collection, which from then on takes its share; "count" prints the number of
 * acknowledged documents; "end" ends with the figures.
 */
public final class SolrLoad {
    private static final long PERIOD_MS = 5;

    private final CloudSolrClient client;
    private final List<String> collections = new CopyOnWriteArrayList<>();
    private final Map<String, Set<String>> acknowledged = new HashMap<>();
    private final AtomicInteger added = new AtomicInteger();
    private int refused;
    private long longestGapMs;
    private volatile boolean ending;

    public static void main(String[] arguments) throws Exception {
        if (arguments[0].equals("node")) {
            JettyConfig config = new JettyConfig.Builder().setPort(Integer.parseInt(arguments[2])).build();
            new JettySolrRunner(Path.of(arguments[1]).toString(), new Properties(), config).start();
        } else {
            new SolrLoad(arguments[1], arguments[2]).run();
        }
    }

    private SolrLoad(String servers, String root) {
        client = new CloudHttp2SolrClient.Builder(List.of(servers.split(",")), Optional.of(root)).build();
    }

    private void run() throws Exception {
        Thread adding = new Thread(this::add);
        adding.start();
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
        String line;
        while ((line = input.readLine()) != null && !line.equals("end")) {
            System.out.println(line.equals("count") ? added.toString() : create(line.split(" ")[1]));
        }
        ending = true;
        adding.join();
        int lost = 0;
        for (String collection : collections) {
            Set<String> missing = acknowledged.getOrDefault(collection, Set.of());
            missing.removeAll(found(collection));
            lost += missing.size();
        }
        System.out.printf(
                "added=%d; refused at first=%d; lost=%d; longest gap=%d ms%n",
                added.get(), refused, lost, longestGapMs);
        System.exit(0);
    }

    private String create(String name) throws Exception {
        long began = System.currentTimeMillis();
        CollectionAdminRequest.createCollection(name, "small", 1, 2).process(client);
        collections.add(name);
        return "collection " + name + " created in " + (System.currentTimeMillis() - began) + " ms";
    }

    private void add() {
        long last = 0;
        for (int number = 0; !ending; number++) {
            if (!collections.isEmpty()) {
                String collection = collections.get(number % collections.size());
                String id = Integer.toString(number);
                if (accepted(collection, id)) {
                    acknowledged.computeIfAbsent(collection, any -> new HashSet<>()).add(id);
                    added.incrementAndGet();
                    long now = System.currentTimeMillis();
                    longestGapMs = Math.max(longestGapMs, last == 0 ? 0 : now - last);
                    last = now;
                }
            }
            pause();
        }
    }

    /** Tries until the document is accepted. */
    private boolean accepted(String collection, String id) {
        SolrInputDocument document = new SolrInputDocument("id", id);
        while (!ending) {
            try {
                client.add(collection, document);
                return true;
            } catch (Exception failure) {
                refused++;
                System.err.println("refused " + id + ": " + failure);
                pause();
            }
        }
        return false;
    }

    private static void pause() {
        try {
            Thread.sleep(PERIOD_MS);
        } catch (InterruptedException impossible) {
            throw new IllegalStateException(impossible);
        }
    }

    private List<String> found(String collection) throws Exception {
        client.commit(collection);
        List<String> ids = new ArrayList<>();
        for (SolrDocument document : client.query(collection, new SolrQuery("*:*").setRows(1_000_000)).getResults()) {
            ids.add((String) document.getFieldValue("id"));
        }
        return ids;
    }
}
