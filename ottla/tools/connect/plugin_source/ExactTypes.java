package ottla.connect;

import static java.util.Map.entry;

import io.debezium.connector.postgresql.PostgresValueConverter;
import io.debezium.connector.postgresql.UnchangedToastedReplicationMessageColumn;
import io.debezium.data.SpecialValueDecimal;
import io.debezium.spi.converter.CustomConverter;
import io.debezium.spi.converter.RelationalColumn;
import java.math.BigDecimal;
import java.sql.SQLException;
import java.sql.SQLXML;
import java.sql.Types;
import java.time.Instant;
import java.time.LocalDate;
import java.time.LocalDateTime;
import java.time.OffsetDateTime;
import java.time.ZoneOffset;
import java.util.Base64;
import java.util.Calendar;
import java.util.GregorianCalendar;
import java.util.Locale;
import java.util.Map;
import java.util.Properties;
import java.util.Set;
import java.util.concurrent.atomic.AtomicBoolean;
import org.apache.kafka.connect.data.SchemaBuilder;
import org.apache.kafka.connect.errors.DataException;
import org.postgresql.PGStatement;
import org.postgresql.util.HStoreConverter;
import ottla.connect.Values.Kind;

/**
 * Converts the types whose values Debezium changes, turns into null, or leaves out.
 *
 * <p>Each becomes a string. A column has one schema, but its arrays can differ in their number of
 * dimensions, so an array stays PostgreSQL's text here and {@link Rows} turns it into lists.
 */
public final class ExactTypes implements CustomConverter<SchemaBuilder, RelationalColumn> {
    static final String UNAVAILABLE = "__debezium_unavailable_value";
    /** Parameters of a column's schema. */
    static final String KIND = "ottla.kind";
    static final String ARRAY = "ottla.array";
    static final String DIGITS = "ottla.digits";
    static final String DECLARED = "ottla.declared";

    /** The settings that choose a form, with the form that this class writes. */
    static final Map<String, String> MODES = Map.of(
        "decimal.handling.mode", "string", "time.precision.mode", "isostring", "binary.handling.mode", "base64");

    // Types by their ids in pg_type, which are the same in every database.
    private static final Set<Integer> EXACT_IN_DEBEZIUM = Set.of(
        16, 20, 21, 23, 26, 700, 701, 790, 1186,  // boolean, numbers, money, interval
        25, 1042, 1043, 114, 3802, 2950);         // text, JSON, uuid
    private static final Map<Integer, Kind> KINDS = Map.ofEntries(
        entry(17, Kind.BYTES), entry(1001, Kind.BYTES), entry(1082, Kind.DATE), entry(1182, Kind.DATE),
        entry(1083, Kind.TIME), entry(1183, Kind.TIME),
        entry(1114, Kind.TIMESTAMP), entry(1115, Kind.TIMESTAMP),
        entry(1184, Kind.TIMESTAMPTZ), entry(1185, Kind.TIMESTAMPTZ),
        entry(1000, Kind.BOOLEAN), entry(1005, Kind.SMALLINT), entry(1007, Kind.INTEGER),
        entry(1016, Kind.BIGINT), entry(1028, Kind.BIGINT), entry(1021, Kind.REAL),
        entry(1022, Kind.DOUBLE), entry(1020, Kind.BOX));
    private static final Set<Integer> NUMERIC = Set.of(1700, 1231);
    private static final Map<Kind, String> SCHEMA_NAMES = Map.of(
        Kind.DATE, "io.debezium.time.IsoDate", Kind.TIME, "io.debezium.time.IsoTime",
        Kind.TIMESTAMP, "io.debezium.time.IsoTimestamp", Kind.TIMESTAMPTZ, "io.debezium.time.ZonedTimestamp");

    private static final Map<Integer, String> DECLARED_ELEMENTS = Map.of(199, "json", 3807, "json", 2951, "uuid");

    private static final int PRECISION_MAX = 1000;
    private static final int FIRST_YEAR = -4713;
    private static final int LAST_YEAR = 294_276;

    private Properties modes;

    @Override
    public void configure(Properties properties) {
        modes = properties;
    }

    @Override
    public void converterFor(RelationalColumn column, ConverterRegistration<SchemaBuilder> registration) {
        int type = column.nativeType();
        Kind kind = kind(type);
        if (EXACT_IN_DEBEZIUM.contains(type) || hasOtherMode(type, kind)) {
            return;
        }
        boolean isArray = column.jdbcType() == Types.ARRAY;
        int digits = Math.min(column.scale().orElse(6), 6);
        // Optional whatever the column is: a deletion has null for all columns but the key.
        SchemaBuilder schema = SchemaBuilder.string().optional()
            .parameter(KIND, kind.name()).parameter(DIGITS, String.valueOf(digits));
        if (Boolean.parseBoolean(modes.getProperty("declare.types"))) {
            schema.parameter(DECLARED, declared(column, kind));
        }
        if (isArray) {
            schema.parameter(ARRAY, "true");
        } else if (SCHEMA_NAMES.containsKey(kind)) {
            schema.name(SCHEMA_NAMES.get(kind));
        }
        // Debezium first passes the column's default, for the schema. Records must not take it.
        AtomicBoolean isDefaultNext = new AtomicBoolean(column.hasDefaultValue() && column.defaultValue() != null);
        registration.register(schema, value -> {
            if (isDefaultNext.getAndSet(false) && value == column.defaultValue() || value == null) {
                return null;
            } else if (UnchangedToastedReplicationMessageColumn.isUnchangedToastedValue(value)) {
                return UNAVAILABLE;
            } else if (value instanceof byte[] bytes) {
                return Base64.getEncoder().encodeToString(bytes);
            }
            return isArray ? text(value) : Values.scalar(kind, text(value), digits);
        });
    }

    /** Returns the name that {@link DeclaredTypes} gives to a column's type, or to that of its elements. */
    private static String declared(RelationalColumn column, Kind kind) {
        if (NUMERIC.contains(column.nativeType())) {
            int precision = column.length().orElse(0);
            int scale = column.scale().orElse(-1);
            // Debezium's precision of an array or a domain is not reliable.
            boolean isKnown = column.typeName().equals("numeric")
                && 0 < precision && precision <= PRECISION_MAX && 0 <= scale && scale <= precision;
            return isKnown ? "decimal(" + precision + "," + scale + ")" : "decimal";
        }
        return declared(kind, column.nativeType());
    }

    static Kind kind(int type) {
        return KINDS.getOrDefault(type, Kind.TEXT);
    }

    static String declared(Kind kind, int type) {
        return switch (kind) {
            case SMALLINT, INTEGER, BIGINT -> "bigint";
            case REAL -> "float";
            case BYTES -> "blob";
            case BOOLEAN, DOUBLE, DATE, TIME, TIMESTAMP, TIMESTAMPTZ -> kind.name().toLowerCase(Locale.ROOT);
            case BOX, TEXT -> DECLARED_ELEMENTS.getOrDefault(type, "text");
        };
    }

    private boolean hasOtherMode(int type, Kind kind) {
        String setting = NUMERIC.contains(type) ? "decimal.handling.mode" : switch (kind) {
            case BYTES -> "binary.handling.mode";
            case DATE, TIME, TIMESTAMP -> "time.precision.mode";
            default -> null;
        };
        return setting != null && !MODES.get(setting).equals(modes.getProperty(setting));
    }

    /** Returns PostgreSQL's text for what Debezium has read from a table or from the log. */
    private static String text(Object value) {
        if (value instanceof SpecialValueDecimal decimal) {
            return decimal.getDecimalValue().map(BigDecimal::toPlainString)
                .orElseGet(() -> String.valueOf(decimal.toDouble()));
        } else if (value instanceof BigDecimal decimal) {
            return decimal.toPlainString();
        } else if (value instanceof java.sql.Date date) {
            return text(date);
        } else if (value instanceof LocalDate date) {
            return date.equals(PostgresValueConverter.POSITIVE_INFINITY_LOCAL_DATE) ? "infinity"
                : date.equals(PostgresValueConverter.NEGATIVE_INFINITY_LOCAL_DATE) ? "-infinity"
                : Values.text(date);
        } else if (value instanceof LocalDateTime time) {
            return text(time, "");
        } else if (value instanceof Instant instant) {
            return instant.equals(PostgresValueConverter.POSITIVE_INFINITY_INSTANT) ? "infinity"
                : instant.equals(PostgresValueConverter.NEGATIVE_INFINITY_INSTANT) ? "-infinity"
                : text(LocalDateTime.ofInstant(instant, ZoneOffset.UTC), "");
        } else if (value instanceof OffsetDateTime time) {
            return text(time.withOffsetSameInstant(ZoneOffset.UTC).toLocalDateTime(), "+00");
        } else if (value instanceof SQLXML xml) {
            try {
                return xml.getString();
            } catch (SQLException error) {
                throw new DataException(error);
            }
        } else if (value instanceof Map<?, ?> pairs) {
            return HStoreConverter.toString(pairs);
        }
        return value.toString();
    }

    /** Debezium and the driver represent infinity by years that PostgreSQL cannot store. */
    private static String text(LocalDateTime time, String zone) {
        return time.getYear() > LAST_YEAR ? "infinity"
            : time.getYear() < FIRST_YEAR ? "-infinity" : Values.text(time, zone);
    }

    private static String text(java.sql.Date date) {
        if (date.getTime() == PGStatement.DATE_POSITIVE_INFINITY) {
            return "infinity";
        } else if (date.getTime() == PGStatement.DATE_NEGATIVE_INFINITY) {
            return "-infinity";
        }
        // The driver made the date with this calendar; toLocalDate() would lose the era.
        Calendar calendar = new GregorianCalendar();
        calendar.setTime(date);
        int year = calendar.get(Calendar.YEAR);
        return Values.text(LocalDate.of(calendar.get(Calendar.ERA) == GregorianCalendar.BC ? 1 - year : year,
            calendar.get(Calendar.MONTH) + 1, calendar.get(Calendar.DAY_OF_MONTH)));
    }
}
