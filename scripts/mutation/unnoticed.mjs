// Mutants that no test can notice, each with the reason. Remove an entry when you write a test for it.

/** The file, what is removed, which occurrence of it (from 1), and why no test can tell. @type {[string, string, number, string][]} */
export const REASONS = [
  [
    'backup/backup-log.js',
    'without fs.syncDirectory(target)',
    1,
    'the directory that takes the place of the renamed one is made next, which syncs the one that both are in',
  ],
  [
    'log/cut-partition.js',
    'without fs.syncDirectory(directory)',
    2,
    'where the segments are sealed, the removal of the next index syncs the removal before it; where they are not, recovery cuts what ' +
      'was never acknowledged behind a hole, and the callers sync once more at their end',
  ],
  [
    'log/recovery/partition-recovery.js',
    'without fs.syncDirectory(directory)',
    2,
    'a recovery syncs the directory before it returns, whichever way it goes on; one that ends before that has promised nothing, and ' +
      'the damaged index that comes back is refused or removed again',
  ],
  [
    'log/recovery/partition-recovery.js',
    'without fs.syncDirectory(directory)',
    3,
    'as above: a file of gaps that comes back is of another segment, or tells of bytes that are cut, and the next open removes it again',
  ],
  [
    'log/recovery/recovered-segment.js',
    'without fs.syncDirectory(directory)',
    1,
    'a recovery that is interrupted begins again at the same damage, whichever of the segments behind it are still there',
  ],
  [
    'segment/compress-segment.js',
    'without fs.syncDirectory(directory)',
    2,
    'whoever writes a segment raw again, a recovery or a repair, syncs the directory once more before it has come to its end',
  ],
  [
    'segment/replace-segment.js',
    'without fs.syncDirectory(directory)',
    2,
    'the index lies ready under its other name then, and the next open takes it, as it does behind a crash',
  ],
  [
    'segment/replace-segment.js',
    'without fs.syncDirectory(directory)',
    3,
    'an index for a segment that never came is taken away again by the next open, if the power brings it back',
  ],
  [
    'log/topics/topic-file.js',
    'without "parsed === null"',
    1,
    'to take null apart throws, which is caught a few lines below and says the same',
  ],
]
