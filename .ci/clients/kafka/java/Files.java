import java.io.*;
import java.util.*;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.connect.connector.Task;
import org.apache.kafka.connect.data.Schema;
import org.apache.kafka.connect.sink.*;
import org.apache.kafka.connect.source.*;

/** Connectors that copy the lines of a `file` to a `topic` and back. */
public class Files {
    public static class Source extends SourceConnector {
        Map<String, String> settings;

        public String version() { return "1"; }
        public ConfigDef config() { return new ConfigDef(); }
        public void start(Map<String, String> given) { settings = given; }
        public void stop() {}
        public Class<? extends Task> taskClass() { return Reading.class; }
        public List<Map<String, String>> taskConfigs(int most) { return List.of(settings); }
    }

    public static class Reading extends SourceTask {
        static final Map<String, String> PART = Map.of("part", "all");
        Map<String, String> settings;
        long next;

        public String version() { return "1"; }
        public void stop() {}

        public void start(Map<String, String> given) {
            settings = given;
            var stored = context.offsetStorageReader().offset(PART);
            next = stored == null ? 0 : (Long) stored.get("next");
        }

        public List<SourceRecord> poll() throws InterruptedException {
            Thread.sleep(100);
            try (var file = new BufferedReader(new FileReader(settings.get("file")))) {
                return file.lines().skip(next).limit(20)
                    .map(line -> new SourceRecord(PART, Map.of("next", ++next), settings.get("topic"), Schema.STRING_SCHEMA, line))
                    .toList();
            } catch (IOException error) {
                throw new UncheckedIOException(error);
            }
        }
    }

    public static class Sink extends SinkConnector {
        Map<String, String> settings;

        public String version() { return "1"; }
        public ConfigDef config() { return new ConfigDef(); }
        public void start(Map<String, String> given) { settings = given; }
        public void stop() {}
        public Class<? extends Task> taskClass() { return Writing.class; }
        public List<Map<String, String>> taskConfigs(int most) { return List.of(settings); }
    }

    public static class Writing extends SinkTask {
        String path;

        public String version() { return "1"; }
        public void start(Map<String, String> given) { path = given.get("file"); }
        public void stop() {}

        public void put(Collection<SinkRecord> records) {
            try (var file = new FileOutputStream(path, true)) {
                for (var one : records) file.write((one.value() + "\n").getBytes());
            } catch (IOException error) {
                throw new UncheckedIOException(error);
            }
        }
    }
}
