// Mutants that no test can detect, and why. Remove an entry when you write a test for it.

/** File, removed code, its occurrence in the file (from 1), reason. @type {[string, string, number, string][]} */
export const REASONS = [
  [
    'log/truncate-partition.js',
    'without fs.syncDirectory(directory)',
    2,
    'for sealed segments, removing the next index also syncs this removal; for unsealed ones, recovery truncates the unacknowledged ' +
      'records after a gap, and the callers sync again before they return',
  ],
  [
    'log/recovery/partition-recovery.js',
    'without fs.syncDirectory(directory)',
    2,
    'recovery syncs the directory on every path before it returns; an interrupted recovery has promised nothing, and ' +
      'a corrupt index that reappears is rejected or removed again',
  ],
  [
    'log/recovery/partition-recovery.js',
    'without fs.syncDirectory(directory)',
    3,
    'recovery syncs the directory later; a gaps file that reappears describes another segment or truncated bytes, so the next open removes it',
  ],
  [
    'log/recovery/recovered-segment.js',
    'without fs.syncDirectory(directory)',
    1,
    'an interrupted recovery restarts at the same corruption, no matter which of the later segments still exist',
  ],
  [
    'segment/compress-segment.js',
    'without fs.syncDirectory(directory)',
    2,
    'only recovery and repair decompress a segment, and both sync the directory again before they finish',
  ],
  [
    'segment/replace-segment.js',
    'without fs.syncDirectory(directory)',
    3,
    'if the rename is lost, the index still exists under its temporary name, and the next open installs it, as after a crash',
  ],
  [
    'segment/replace-segment.js',
    'without fs.syncDirectory(directory)',
    4,
    'if the orphaned index reappears after a power failure, the next open removes it again',
  ],
  ['segment/seal.js', 'without "!fs.exists(name)"', 1, 'opening the file fails with ENOENT, which has the same result'],
  [
    'backup/backup-log.js',
    'without fs.syncDirectory(folderPath)',
    1,
    "the first partition's directory is created next, which syncs the topic's directory even if it exists; in a staged backup, the " +
      'removal marker is already synced, and a staged file that reappears is removed again or dropped with the stage',
  ],
  [
    'segment/scan.js',
    `without "checkBatchHeader(this.region, this.at, this.#available) !== 'sound'"`,
    1,
    'the only caller, findNext, also requires checkAt to pass, which checks the same header first; findMagic has already loaded all of it',
  ],
  [
    'segment/segment-reader.js',
    'without "file === undefined"',
    1,
    'reading from the missing file then throws, and the catch returns the same result',
  ],
  [
    'log/topics/topic-store.js',
    `without "typeof parsed !== 'object'"`,
    1,
    'a number, string or boolean has no version, so the version check below throws the same error',
  ],
]
