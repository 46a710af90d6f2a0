import java.util.*;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.*;
import org.apache.kafka.streams.kstream.*;

/** Counts the words of the topic `lines` exactly once: `WordCount ADDRESS DIRECTORY`. */
public class WordCount {
    public static void main(String[] arguments) {
        var builder = new StreamsBuilder();
        builder.stream("lines", Consumed.with(Serdes.String(), Serdes.String()))
            .flatMapValues(line -> List.of(line.split(" ")))
            .groupBy((key, word) -> word, Grouped.with(Serdes.String(), Serdes.String()))
            .count()
            .toStream()
            .to("counts", Produced.with(Serdes.String(), Serdes.Long()));
        var settings = Map.of(
            "bootstrap.servers", arguments[0], "state.dir", arguments[1], "application.id", "words",
            "processing.guarantee", "exactly_once_v2",
            // Every step of a count is written, so that a repeated one cannot hide a lost one.
            "statestore.cache.max.bytes", "0");
        new KafkaStreams(builder.build(), new StreamsConfig(settings)).start();
    }
}
