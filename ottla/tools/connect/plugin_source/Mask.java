package ottla.connect;

import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.ObjectOutputStream;
import java.io.UncheckedIOException;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.security.MessageDigest;
import java.security.NoSuchAlgorithmException;
import java.util.ArrayList;
import java.util.Base64;
import java.util.Comparator;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.function.UnaryOperator;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.apache.kafka.common.utils.Utils;

/**
 * One entry of one of Debezium's settings that hide columns.
 *
 * <p>The plugin applies them in Debezium's place. Debezium does not mask keys, types other than text,
 * or values that are read later, and it cuts a hash to the length of its column.
 */
record Mask(Kind kind, String setting, String entry, Pattern pattern, UnaryOperator<String> function) {
    /** If several masks match a column, the first of these applies. */
    enum Kind { EXCLUDE, REPLACE, HASH, TRUNCATE }

    private static final String EXCLUDE = "column.exclude.list";
    private static final Pattern REPLACE = Pattern.compile("column\\.mask\\.with\\.(\\d{1,6})\\.chars");
    private static final Pattern HASH = Pattern.compile("column\\.mask\\.hash\\.(v2\\.)?([^.]+)\\.with\\.salt\\.(.+)");
    private static final Pattern TRUNCATE = Pattern.compile("column\\.truncate\\.to\\.(\\d{1,9})\\.chars");
    private static final Set<String> WITHOUT_LENGTH =
        Set.of("boolean", "smallint", "integer", "bigint", "real", "double precision");

    /** Whether this setting changes values. Debezium may still leave out excluded columns itself. */
    static boolean changesValues(String setting) {
        return setting.startsWith("column.mask") || setting.startsWith("column.truncate");
    }

    /** Throws {@link IllegalArgumentException} for a setting that would not hide what it names. */
    static List<Mask> all(Map<String, String> config) {
        List<Mask> masks = new ArrayList<>();
        for (String setting : config.keySet()) {
            if (changesValues(setting) || setting.equals(EXCLUDE)) {
                Selection.entries(config, setting).forEach(entry -> masks.add(of(setting, entry)));
            }
        }
        if (!masks.isEmpty() && !config.getOrDefault("field.name.adjustment.mode", "none").equals("none")) {
            throw new IllegalArgumentException("field.name.adjustment.mode cannot be combined with masks; remove it");
        }
        masks.sort(Comparator.comparing(Mask::kind).thenComparing(Mask::setting));
        return masks;
    }

    private static Mask of(String setting, String entry) {
        Pattern pattern = Pattern.compile(entry, Pattern.CASE_INSENSITIVE);
        Matcher parts;
        if (setting.equals(EXCLUDE)) {
            return new Mask(Kind.EXCLUDE, setting, entry, pattern, null);
        } else if ((parts = REPLACE.matcher(setting)).matches()) {
            String stars = "*".repeat(Integer.parseInt(parts.group(1)));
            return new Mask(Kind.REPLACE, setting, entry, pattern, text -> stars);
        } else if ((parts = HASH.matcher(setting)).matches()) {
            return new Mask(Kind.HASH, setting, entry, pattern, hash(parts.group(2), parts.group(3), parts.group(1) == null));
        } else if ((parts = TRUNCATE.matcher(setting)).matches()) {
            int length = Integer.parseInt(parts.group(1));
            return new Mask(Kind.TRUNCATE, setting, entry, pattern, text -> text.codePointCount(0, text.length()) <= length
                ? text : text.substring(0, text.offsetByCodePoints(0, length)));
        }
        throw new IllegalArgumentException(setting + " is not a mask; use column.mask.with.LENGTH.chars, "
            + "column.mask.hash.v2.SHA-256.with.salt.SALT or column.truncate.to.LENGTH.chars");
    }

    private static UnaryOperator<String> hash(String algorithm, String salt, boolean isSerialized) {
        try {
            MessageDigest digest = MessageDigest.getInstance(algorithm);
            return text -> {
                digest.update(salt.getBytes(StandardCharsets.UTF_8));
                return HexFormat.of().formatHex(digest.digest(isSerialized ? serialized(text) : Utils.utf8(text)));
            };
        } catch (NoSuchAlgorithmException error) {
            throw new IllegalArgumentException("a mask has the unknown hash algorithm " + algorithm + "; use SHA-256");
        }
    }

    private static byte[] serialized(String text) {
        ByteArrayOutputStream bytes = new ByteArrayOutputStream();
        try (ObjectOutputStream output = new ObjectOutputStream(bytes)) {
            output.writeObject(text);
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
        return bytes.toByteArray();
    }

    boolean matches(String table, String column) {
        return pattern.matcher(table + "." + column).matches();
    }

    boolean changes(Column column) {
        return kind != Kind.TRUNCATE || !WITHOUT_LENGTH.contains(column.type());
    }

    String apply(Object value) {
        if (value == null) {
            return kind == Kind.REPLACE ? function.apply("") : null;
        }
        Object plain = value instanceof ByteBuffer buffer ? Utils.toArray(buffer) : value;
        return function.apply(plain instanceof byte[] bytes ? Base64.getEncoder().encodeToString(bytes) : plain.toString());
    }
}
