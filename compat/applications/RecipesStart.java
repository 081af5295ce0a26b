import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.Map;
import java.util.TreeMap;
import java.util.concurrent.Callable;
import java.util.concurrent.atomic.AtomicBoolean;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.cache.CuratorCache;
import org.apache.curator.framework.recipes.cache.PathChildrenCache;
import org.apache.curator.framework.recipes.cache.TreeCache;
import org.apache.curator.framework.recipes.leader.LeaderLatch;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.framework.recipes.nodes.PersistentNode;
import org.apache.curator.retry.ExponentialBackoffRetry;
import org.apache.zookeeper.CreateMode;

/**
 * Starts each of Curator's recipes once, in a session of its own, with the retry policy of Curator's examples.
 *
 * <p>Arguments: the servers, and the number of children of /tree. The input "start ROOT" starts the recipes below ROOT.
 * Any other line is answered with the names of the recipes that do not work yet, or with "none".
 */
@SuppressWarnings("deprecation")
public final class RecipesStart {
    private final Map<String, Callable<Boolean>> recipes = new TreeMap<>();
    private final String servers;
    private final int children;

    private RecipesStart(String servers, int children) {
        this.servers = servers;
        this.children = children;
    }

    public static void main(String[] arguments) throws Exception {
        RecipesStart program = new RecipesStart(arguments[0], Integer.parseInt(arguments[1]));
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = input.readLine()) != null; ) {
            if (line.startsWith("start ")) {
                program.start(line.substring("start ".length()));
            }
            System.out.println(program.waiting());
        }
        System.exit(0);
    }

    private CuratorFramework connect() {
        CuratorFramework curator = CuratorFrameworkFactory.newClient(servers, new ExponentialBackoffRetry(1000, 3));
        curator.start();
        return curator;
    }

    private void start(String root) throws Exception {
        LeaderLatch latch = new LeaderLatch(connect(), root + "/latch");
        latch.start();
        recipes.put("LeaderLatch", latch::hasLeadership);

        InterProcessMutex mutex = new InterProcessMutex(connect(), root + "/mutex");
        AtomicBoolean isHeld = new AtomicBoolean();
        new Thread(() -> acquire(mutex, isHeld)).start();
        recipes.put("InterProcessMutex", isHeld::get);

        PersistentNode node = new PersistentNode(connect(), CreateMode.EPHEMERAL, false, root + "/node", new byte[9]);
        node.start();
        recipes.put("PersistentNode", () -> node.getActualPath() != null);

        TreeCache tree = new TreeCache(connect(), "/tree").start();
        recipes.put("TreeCache", () -> tree.size() == children + 1);

        PathChildrenCache list = new PathChildrenCache(connect(), "/tree", true);
        list.start();
        recipes.put("PathChildrenCache", () -> list.getCurrentData().size() == children);

        CuratorCache cache = CuratorCache.build(connect(), "/tree");
        cache.start();
        recipes.put("CuratorCache", () -> cache.size() == children + 1);
    }

    /** A mutex throws once its retries are used up, so an application calls it again. */
    private static void acquire(InterProcessMutex mutex, AtomicBoolean isHeld) {
        while (!isHeld.get()) {
            try {
                mutex.acquire();
                isHeld.set(true);
            } catch (Exception failure) {
                failure.printStackTrace();
            }
        }
    }

    private String waiting() throws Exception {
        StringBuilder names = new StringBuilder();
        for (Map.Entry<String, Callable<Boolean>> recipe : recipes.entrySet()) {
            names.append(recipe.getValue().call() ? "" : recipe.getKey() + " ");
        }
        return names.length() == 0 ? "none" : names.toString();
    }
}
