package ottla.connect;

import java.util.Arrays;
import java.util.List;
import java.util.Set;
import java.util.stream.Collectors;

/**
 * What the records in a table's topic depend on. Lists are separated by spaces.
 *
 * @param key the numbers of the key's columns
 * @param columns the number of each column, with a hash of its name and type
 * @param partitions id and file of each partition; TRUNCATE gives a partition a new file
 * @param storage changes when the table is rewritten or renamed, even if that is undone
 * @param labels a hash of each enum value and composite type that the columns use
 * @param definition changes with every statement that touches a column, even if that is undone
 * @param masks for each masked column, a hash of its mask's entry, and one of its number and setting
 */
record Shape(String id, String key, String columns, String partitions, String storage, String labels,
             String definition, String masks) {

    /** Reads {@link #text}. Ottla 0.7.0 stored only four parts; the others count as unchanged, and as unmasked. */
    static Shape parse(String text, Shape now) {
        String[] parts = text.split("\\|", -1);
        return parts.length == 4
            ? new Shape(parts[0], parts[1], parts[2], parts[3], now.storage, now.labels, now.definition, "")
            : new Shape(parts[0], parts[1], parts[2], parts[3], parts[4], parts[5], parts[6], parts[7]);
    }

    String text() {
        return String.join("|", id, key, columns, partitions, storage, labels, definition, masks);
    }

    Shape with(String newMasks) {
        return new Shape(id, key, columns, partitions, storage, labels, definition, newMasks);
    }

    boolean hasKeysOf(Shape before) {
        return id.equals(before.id) && key.equals(before.key) && masks.equals(before.masks)
            && keyColumns().equals(before.keyColumns());
    }

    /** Two columns of a masked table may have exchanged their names in the meantime, and again. */
    boolean hasColumnsOf(Shape before) {
        return columns.equals(before.columns) && (masks.isEmpty() || definition.equals(before.definition));
    }

    boolean keepsColumnsOf(Shape before) {
        return words(columns).containsAll(words(before.columns));
    }

    boolean hasRowsOf(Shape before) {
        return storage.equals(before.storage) && words(labels).containsAll(words(before.labels))
            && words(partitions).containsAll(words(before.partitions));
    }

    List<Integer> keyNumbers() {
        return key.isEmpty() ? List.of() : Arrays.stream(key.split(" ")).map(Integer::valueOf).toList();
    }

    private Set<String> keyColumns() {
        Set<String> numbers = words(key);
        return words(columns).stream().filter(column -> numbers.contains(column.split(":")[0])).collect(Collectors.toSet());
    }

    static Set<String> words(String text) {
        return Arrays.stream(text.split(" ")).filter(word -> !word.isEmpty()).collect(Collectors.toSet());
    }
}
