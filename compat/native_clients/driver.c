/* Runs commands from standard input in one session of ZooKeeper's C client.
 *
 *     driver HOSTS TIMEOUT_MS [tls CA,CERTIFICATE,KEY,PASSWORD | sasl USER PASSWORD_FILE]
 *
 * drivers.py describes the protocol. Each line is one call of printf, which locks the stream,
 * because the library's completion thread prints too. */

#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <zookeeper/zookeeper.h>

enum { MAX_TEXT = 4096, MAX_OPS = 16 };

static zhandle_t *zh;

static void fail(const char *message) {
    fprintf(stderr, "driver: %s\n", message);
    exit(2);
}

static int is(const char *left, const char *right) { return strcmp(left, right) == 0; }

/* Returns the next argument of the current command. */
static char *argument(void) {
    char *word = strtok(NULL, " \n");
    if (!word) fail("an argument is missing");
    return word;
}

static const char *state_name(int state) {
    if (state == ZOO_CONNECTED_STATE) return "connected";
    if (state == ZOO_EXPIRED_SESSION_STATE) return "expired";
    if (state == ZOO_AUTH_FAILED_STATE) return "auth-failed";
    return "connecting";
}

static void on_event(zhandle_t *handle, int type, int state, const char *path, void *context) {
    (void)handle, (void)context;
    if (type == ZOO_SESSION_EVENT) {
        printf("state %s\n", state_name(state));
    } else {
        printf("event %s %s\n", type == ZOO_CREATED_EVENT   ? "created"
                                : type == ZOO_DELETED_EVENT ? "deleted"
                                : type == ZOO_CHANGED_EVENT ? "changed"
                                : type == ZOO_CHILD_EVENT   ? "children"
                                                            : "unknown", path);
    }
}

static void ignore_reply(int code, const struct Stat *stat, const void *context) {
    (void)code, (void)stat, (void)context;
}

static int create(const char *path, const char *data, int mode, const struct ACL_vector *acl,
                  FILE *out) {
    char created[MAX_TEXT];
    int code = zoo_create(zh, path, data, strlen(data), acl, mode, created, sizeof created);
    if (code == ZOK) fprintf(out, " %s", created);
    return code;
}

static int multi(FILE *out) {
    static char paths[MAX_OPS][MAX_TEXT];
    zoo_op_t ops[MAX_OPS];
    zoo_op_result_t results[MAX_OPS] = {0};
    struct Stat stats[MAX_OPS];
    int count = 0;
    for (char *name; (name = strtok(NULL, " \n")); count++) {
        if (count == MAX_OPS) fail("too many operations");
        zoo_op_t *op = &ops[count];
        char *path = argument(), *second = argument();
        if (is(name, "create")) {
            zoo_create_op_init(op, path, second, strlen(second), &ZOO_OPEN_ACL_UNSAFE,
                               atoi(argument()), paths[count], MAX_TEXT);
        } else if (is(name, "set")) {
            zoo_set_op_init(op, path, second, strlen(second), atoi(argument()), &stats[count]);
        } else if (is(name, "delete")) {
            zoo_delete_op_init(op, path, atoi(second));
        } else if (is(name, "check")) {
            zoo_check_op_init(op, path, atoi(second));
        } else {
            fail("unknown operation");
        }
    }
    int code = zoo_multi(zh, count, ops, results);
    for (int i = 0; i < count; i++) {
        fprintf(out, " %d", results[i].err);
        if (code != ZOK) continue;
        if (ops[i].type == ZOO_CREATE_OP) fprintf(out, ":%s", results[i].value);
        if (ops[i].type == ZOO_SETDATA_OP) fprintf(out, ":%d", results[i].stat->version);
    }
    return code;
}

/* Runs one command, writes its results to `out`, and returns its error code. */
static int run(const char *name, FILE *out) {
    if (is(name, "session")) {
        fprintf(out, " %" PRId64, zoo_client_id(zh)->client_id);
        return ZOK;
    }
    if (is(name, "server")) {
        fprintf(out, " %s", zoo_get_current_server(zh));
        return ZOK;
    }
    if (is(name, "state")) {
        fprintf(out, " %s", state_name(zoo_state(zh)));
        return ZOK;
    }
    if (is(name, "multi")) return multi(out);

    char *path = argument();
    struct Stat stat;
    int code = ZOK;
    if (is(name, "create")) {
        char *data = argument();
        code = create(path, data, atoi(argument()), &ZOO_OPEN_ACL_UNSAFE, out);
    } else if (is(name, "create-private")) {
        code = create(path, argument(), ZOO_PERSISTENT, &ZOO_CREATOR_ALL_ACL, out);
    } else if (is(name, "set")) {
        char *data = argument();
        code = zoo_set2(zh, path, data, strlen(data), atoi(argument()), &stat);
        if (code == ZOK) fprintf(out, " %d", stat.version);
    } else if (is(name, "get") || is(name, "watch-data")) {
        char data[MAX_TEXT];
        int length = sizeof data;
        code = zoo_get(zh, path, is(name, "watch-data"), data, &length, &stat);
        if (code == ZOK) fprintf(out, " %.*s", length < 0 ? 0 : length, data);
    } else if (is(name, "watch-exists")) {
        code = zoo_exists(zh, path, 1, &stat);
    } else if (is(name, "watch-children")) {
        struct String_vector children;
        code = zoo_get_children(zh, path, 1, &children);
        if (code != ZOK) return code;
        for (int i = 0; i < children.count; i++) fprintf(out, " %s", children.data[i]);
        deallocate_String_vector(&children);
    } else if (is(name, "pipeline")) {
        for (int left = atoi(argument()); left > 1 && code == ZOK; left--) {
            code = zoo_aexists(zh, path, 0, ignore_reply, NULL);
        }
        if (code == ZOK) code = zoo_exists(zh, path, 0, &stat);
    } else if (is(name, "acl")) {
        struct ACL_vector acl;
        code = zoo_get_acl(zh, path, &acl, &stat);
        if (code != ZOK) return code;
        for (int i = 0; i < acl.count; i++) {
            fprintf(out, " %s:%s:%d", acl.data[i].id.scheme, acl.data[i].id.id, acl.data[i].perms);
        }
        deallocate_ACL_vector(&acl);
    } else {
        fail("unknown command");
    }
    return code;
}

static zhandle_t *open_session(int argc, char **argv) {
    if (argc < 3) fail("the hosts or the timeout are missing");
    int timeout = atoi(argv[2]);
    if (argc == 3) return zookeeper_init(argv[1], on_event, timeout, NULL, NULL, 0);
#ifdef HAVE_OPENSSL_H
    if (argc == 5 && is(argv[3], "tls")) {
        return zookeeper_init_ssl(argv[1], argv[4], on_event, timeout, NULL, NULL, 0);
    }
#endif
#ifdef HAVE_CYRUS_SASL_H
    if (argc == 6 && is(argv[3], "sasl")) {
        if (sasl_client_init(NULL) != SASL_OK) fail("cannot initialize Cyrus SASL");
        zoo_sasl_params_t sasl = {
            .service = "zookeeper",
            .host = "zk-sasl-md5",
            .mechlist = "DIGEST-MD5",
            .callbacks = zoo_sasl_make_basic_callbacks(argv[4], NULL, argv[5]),
        };
        return zookeeper_init_sasl(argv[1], on_event, timeout, NULL, NULL, 0, NULL, &sasl);
    }
#endif
    fail("this build does not have the requested kind of connection");
    return NULL;
}

int main(int argc, char **argv) {
    setvbuf(stdout, NULL, _IOLBF, 0);
    /* OpenSSL writes to its socket without MSG_NOSIGNAL. */
    signal(SIGPIPE, SIG_IGN);
    zoo_deterministic_conn_order(1);
    zh = open_session(argc, argv);
    if (!zh) fail("cannot create the handle");

    char line[MAX_TEXT];
    while (fgets(line, sizeof line, stdin)) {
        char *name = strtok(line, " \n"), *results;
        size_t size;
        FILE *out = open_memstream(&results, &size);
        if (!name || !out) fail("cannot run the command");
        int code = run(name, out);
        fclose(out);
        printf("reply %d%s\n", code, results);
        free(results);
    }
    return zookeeper_close(zh) != ZOK;
}
