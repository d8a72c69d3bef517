package ottla.connect;

import java.time.LocalDate;
import java.time.LocalDateTime;
import java.time.ZoneOffset;
import java.time.format.DateTimeFormatter;
import java.util.ArrayList;
import java.util.Base64;
import java.util.HexFormat;
import java.util.List;
import java.util.Locale;
import java.util.regex.Pattern;
import org.apache.kafka.connect.data.Schema;
import org.apache.kafka.connect.data.SchemaAndValue;
import org.apache.kafka.connect.data.SchemaBuilder;

/**
 * Turns PostgreSQL's text of a value into the value of a record.
 *
 * <p>Ordinary dates and times have Debezium's ISO forms. What those cannot express (infinity, BC,
 * years after 9999, arrays that do not start at 1) stays PostgreSQL's text, which it reads back.
 */
final class Values {
    enum Kind { BOOLEAN, SMALLINT, INTEGER, BIGINT, REAL, DOUBLE, BYTES, DATE, TIME, TIMESTAMP, TIMESTAMPTZ, BOX, TEXT }

    private static final String DAY = "\\d{4}-\\d\\d-\\d\\d";
    private static final Pattern DATE = Pattern.compile(DAY);
    private static final Pattern TIMESTAMP =
        Pattern.compile("(" + DAY + ") ([0-9:.]+)([-+][0-9:]+)?");

    private Values() {}

    /** {@code digits} is the number of decimal places of a timestamp with time zone. */
    static Object scalar(Kind kind, String text, int digits) {
        return switch (kind) {
            case BOOLEAN -> text.equals("t");
            case SMALLINT -> Short.valueOf(text);
            case INTEGER -> Integer.valueOf(text);
            case BIGINT -> Long.valueOf(text);
            case REAL -> Float.valueOf(text);
            case DOUBLE -> Double.valueOf(text);
            case BYTES -> Base64.getEncoder().encodeToString(HexFormat.of().parseHex(text, 2, text.length()));
            case DATE -> DATE.matcher(text).matches() ? text + "Z" : text;
            case TIME -> text + "Z";
            case TIMESTAMP, TIMESTAMPTZ -> timestamp(text, kind == Kind.TIMESTAMP ? -1 : digits);
            case BOX, TEXT -> text;
        };
    }

    private static String timestamp(String text, int digits) {
        var parts = TIMESTAMP.matcher(text);
        if (!parts.matches()) {
            return text;
        }
        LocalDateTime time = LocalDateTime.parse(parts.group(1) + "T" + parts.group(2));
        if (parts.group(3) != null) {
            time = time.minusSeconds(ZoneOffset.of(parts.group(3)).getTotalSeconds());
        }
        if (time.getYear() < 1 || time.getYear() > 9999) {
            return text(time, "+00");
        }
        String iso = DateTimeFormatter.ISO_LOCAL_DATE_TIME.format(time);
        if (digits <= 0) {
            return iso + "Z";
        }
        return ((iso.contains(".") ? iso : iso + ".") + "000000").substring(0, Math.max(iso.length(), 20 + digits)) + "Z";
    }

    static String text(LocalDate date) {
        return day(date) + (date.getYear() < 1 ? " BC" : "");
    }

    static String text(LocalDateTime time, String zone) {
        return day(time.toLocalDate()) + " " + DateTimeFormatter.ISO_LOCAL_TIME.format(time) + zone
            + (time.getYear() < 1 ? " BC" : "");
    }

    private static String day(LocalDate date) {
        int year = date.getYear() < 1 ? 1 - date.getYear() : date.getYear();
        return String.format(Locale.ROOT, "%04d-%02d-%02d", year, date.getMonthValue(), date.getDayOfMonth());
    }

    static Schema schema(Kind kind) {
        return switch (kind) {
            case BOOLEAN -> Schema.OPTIONAL_BOOLEAN_SCHEMA;
            case SMALLINT -> Schema.OPTIONAL_INT16_SCHEMA;
            case INTEGER -> Schema.OPTIONAL_INT32_SCHEMA;
            case BIGINT -> Schema.OPTIONAL_INT64_SCHEMA;
            case REAL -> Schema.OPTIONAL_FLOAT32_SCHEMA;
            case DOUBLE -> Schema.OPTIONAL_FLOAT64_SCHEMA;
            default -> Schema.OPTIONAL_STRING_SCHEMA;
        };
    }

    /** Returns an array as lists, nested as deep as this value has dimensions. */
    static SchemaAndValue array(Kind kind, String text, int digits) {
        if (text != null && !text.startsWith("{")) {
            return new SchemaAndValue(Schema.OPTIONAL_STRING_SCHEMA, text);
        }
        Schema schema = schema(kind);
        int depth = 0;
        do {
            schema = SchemaBuilder.array(schema).optional().build();
        } while (text != null && text.charAt(++depth) == '{');
        return new SchemaAndValue(schema, text == null ? null : new ArrayReader(kind, text, digits).list());
    }

    private static final class ArrayReader {
        private final Kind kind;
        private final String text;
        private final int digits;
        private final char delimiter;
        private int position;

        ArrayReader(Kind kind, String text, int digits) {
            this.kind = kind;
            this.text = text;
            this.digits = digits;
            delimiter = kind == Kind.BOX ? ';' : ',';
        }

        List<Object> list() {
            List<Object> items = new ArrayList<>();
            position++;
            while (text.charAt(position) != '}') {
                items.add(text.charAt(position) == '{' ? list() : item());
                if (text.charAt(position) == delimiter) {
                    position++;
                }
            }
            position++;
            return items;
        }

        private Object item() {
            StringBuilder item = new StringBuilder();
            if (text.charAt(position) == '"') {
                for (position++; text.charAt(position) != '"'; position++) {
                    item.append(text.charAt(text.charAt(position) == '\\' ? ++position : position));
                }
                position++;
                return scalar(kind, item.toString(), digits);
            }
            while (text.charAt(position) != delimiter && text.charAt(position) != '}') {
                item.append(text.charAt(position++));
            }
            return item.toString().equals("NULL") ? null : scalar(kind, item.toString(), digits);
        }
    }
}
