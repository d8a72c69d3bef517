package ottla.connect;

import com.fasterxml.jackson.core.json.JsonWriteFeature;
import com.fasterxml.jackson.databind.DeserializationFeature;
import com.fasterxml.jackson.databind.SerializationFeature;
import com.fasterxml.jackson.databind.json.JsonMapper;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import org.apache.kafka.connect.data.Schema;
import org.apache.kafka.connect.errors.DataException;
import org.apache.kafka.connect.json.JsonConverter;

/**
 * Writes a key as the Python client writes a dictionary, because a key index compares bytes.
 *
 * <p>Fields are sorted by name, escapes are in lower case, and characters beyond 16 bits are not escaped.
 */
public final class SortedJsonConverter extends JsonConverter {
    private static final JsonMapper MAPPER = JsonMapper.builder()
        .enable(SerializationFeature.ORDER_MAP_ENTRIES_BY_KEYS)
        .enable(DeserializationFeature.USE_BIG_DECIMAL_FOR_FLOATS)
        .disable(JsonWriteFeature.WRITE_HEX_UPPER_CASE)
        .build();

    @Override
    public byte[] fromConnectData(String topic, Schema schema, Object value) {
        byte[] json = super.fromConnectData(topic, schema, value);
        if (json == null) {
            return null;
        }
        try {
            return MAPPER.writeValueAsString(MAPPER.readValue(json, Object.class)).getBytes(StandardCharsets.UTF_8);
        } catch (IOException error) {
            throw new DataException("cannot sort the fields of a key of topic " + topic, error);
        }
    }
}
