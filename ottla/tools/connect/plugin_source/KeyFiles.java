package ottla.connect;

import java.io.BufferedInputStream;
import java.io.BufferedOutputStream;
import java.io.DataInputStream;
import java.io.DataOutputStream;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.channels.Channels;
import java.nio.channels.FileChannel;
import java.nio.file.Files;
import java.nio.file.StandardOpenOption;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import org.apache.kafka.common.utils.Utils;

/** A topic's keys, divided among temporary files by their hash, so that one part at a time fits in memory. */
final class KeyFiles implements AutoCloseable {
    private static final int RECORDS_PER_FILE = 100_000;
    /** Each is an open file with a buffer. */
    private static final int FILES_MAX = 1024;

    /** A record from before the snapshot, with or without a value, or any record since. */
    enum Mark { OLD_ROW, OLD_TOMBSTONE, NEW }

    record Key(ByteBuffer bytes, int partition) {}

    private record Part(FileChannel file, DataOutputStream output) {}

    private final int count;
    private final List<Part> parts = new ArrayList<>();
    private int taken;

    KeyFiles(long records) throws IOException {
        count = (int) Math.min(FILES_MAX, 1 + records / RECORDS_PER_FILE);
        try {
            while (parts.size() < count) {
                // On Unix, this unlinks the file at once, so a killed worker leaves nothing.
                FileChannel file = FileChannel.open(Files.createTempFile("ottla-keys-", ""),
                    StandardOpenOption.READ, StandardOpenOption.WRITE, StandardOpenOption.DELETE_ON_CLOSE);
                parts.add(new Part(file, new DataOutputStream(new BufferedOutputStream(Channels.newOutputStream(file)))));
            }
        } catch (IOException error) {
            close();
            throw error;
        }
    }

    void add(byte[] key, int partition, Mark mark) throws IOException {
        int index = Math.floorMod(Utils.murmur2(key), count);
        if (index >= taken) {
            DataOutputStream output = parts.get(index).output();
            output.writeByte(mark.ordinal());
            output.writeInt(partition);
            output.writeInt(key.length);
            output.write(key);
        }
    }

    boolean hasMore() {
        return taken < count;
    }

    /** Returns the keys of the next part whose last record is an old row. */
    Set<Key> takeStale() throws IOException {
        Part part = parts.get(taken++);
        part.output().flush();
        Set<Key> stale = new HashSet<>();
        Set<ByteBuffer> renewed = new HashSet<>();  // In any partition: their number may have grown.
        try (var input = new DataInputStream(new BufferedInputStream(Channels.newInputStream(part.file().position(0))))) {
            for (int mark = input.read(); mark >= 0; mark = input.read()) {
                int partition = input.readInt();
                Key key = new Key(ByteBuffer.wrap(input.readNBytes(input.readInt())), partition);
                switch (Mark.values()[mark]) {
                    case OLD_ROW -> stale.add(key);
                    case OLD_TOMBSTONE -> stale.remove(key);
                    case NEW -> renewed.add(key.bytes());
                }
            }
        }
        stale.removeIf(key -> renewed.contains(key.bytes()));
        return stale;
    }

    @Override
    public void close() {
        parts.forEach(part -> Utils.closeQuietly(part.file(), "a file of keys"));
    }
}
