package seedlog;

import java.io.IOException;
import java.io.RandomAccessFile;
import java.lang.instrument.ClassFileTransformer;
import java.lang.instrument.Instrumentation;
import java.nio.ByteBuffer;
import java.nio.channels.FileChannel;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.Paths;
import java.util.ArrayList;
import java.util.List;

/**
 * Records the first run of each line of a JVM application. {@code log.rs} describes the format.
 *
 * <p>A JVM does not start if it cannot load its agent, so this class is compiled for Java 8.
 */
public final class Agent {
    private static final int LOG_BYTES = 1 << 24;
    private static final int MAX_PROBES = 1 << 20;
    /** The first version of class files that comes with {@code java.lang.classfile}. */
    private static final double JAVA_24 = 68;

    private static final boolean[] HAS_RUN = new boolean[MAX_PROBES];
    /** For each probe, the parts of its entry before and after the time. */
    private static final List<String[]> ENTRIES = new ArrayList<>();

    /** It is mapped into memory, so a write needs no system call and outlasts SIGKILL. */
    private static ByteBuffer log;

    private Agent() {}

    /** Starts the agent. The argument is the file that lists the packages of the application. */
    public static void premain(String packages, Instrumentation instrumentation) {
        try {
            log = openLog(Paths.get(System.getenv("SEEDLOG_LINES")));
            if (Double.parseDouble(System.getProperty("java.class.version")) < JAVA_24) {
                write("old-java\t" + System.getProperty("java.specification.version"));
                return;
            }
            Object transformer =
                    Class.forName("seedlog.Transformer")
                            .getConstructor(List.class)
                            .newInstance(Files.readAllLines(Paths.get(packages)));
            instrumentation.addTransformer((ClassFileTransformer) transformer);
        } catch (IOException | ReflectiveOperationException | RuntimeException error) {
            // The report says that no lines were recorded.
        }
    }

    private static ByteBuffer openLog(Path directory) throws IOException {
        Path path = directory.resolve("jvm-" + System.nanoTime());
        try (RandomAccessFile file = new RandomAccessFile(path.toFile(), "rw")) {
            return file.getChannel().map(FileChannel.MapMode.READ_WRITE, 0, LOG_BYTES);
        }
    }

    static synchronized void write(String entry) {
        byte[] bytes = (entry + "\n").getBytes(StandardCharsets.UTF_8);
        if (bytes.length <= log.remaining()) {
            log.put(bytes);
        }
    }

    /** Returns the number with which a new probe calls {@link #hit}. */
    static synchronized int addProbe(String kind, int line, String path) {
        if (ENTRIES.size() == MAX_PROBES) {
            throw new IllegalStateException("too many probes");
        }
        ENTRIES.add(new String[] {kind + "\t" + line + "\t", "\t" + path});
        return ENTRIES.size() - 1;
    }

    /** Is called whenever the line of a probe runs. */
    public static void hit(int probe) {
        if (!HAS_RUN[probe]) {
            writeFirstHit(probe);
        }
    }

    private static synchronized void writeFirstHit(int probe) {
        HAS_RUN[probe] = true;
        String[] entry = ENTRIES.get(probe);
        write(entry[0] + System.currentTimeMillis() + entry[1]);
    }
}
