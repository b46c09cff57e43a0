// Tells the user how to convert a binary input, such as an archive, a spreadsheet or a database.

import type { Hints } from './hints.js'
import { pipeCommand } from './pipe-command.js'

/** Commands that decompress each file type to standard output. */
const UNPACKERS: Record<string, { name: string; command: string }> = {
  gz: { name: 'gzip', command: 'zcat' },
  bz2: { name: 'bzip2', command: 'bzcat' },
  xz: { name: 'xz', command: 'xzcat' },
  zst: { name: 'zstd', command: 'zstdcat' },
  lz4: { name: 'lz4', command: 'lz4cat' },
  zip: { name: 'zip', command: 'unzip -p' },
}

/** Advice for a binary file. `kind` is the extension reported by the file-type package. */
export function kindProblem(kind: string, hints: Hints): string {
  const unpacker = UNPACKERS[kind]
  if (unpacker && hints.resume) {
    return `is compressed with ${unpacker.name}: unpack it into a file and ingest that file, or leave it out`
  }
  if (unpacker) {
    return `is compressed with ${unpacker.name}: unpack it first, as in ${pipeCommand(unpacker.command, hints)}`
  }
  if (kind === 'xlsx' || kind === 'ods' || kind === 'cfb') {
    return `is a spreadsheet (${kind === 'cfb' ? 'xls' : kind}): save it as CSV first`
  }
  if (kind === 'sqlite')
    return 'is an SQLite database: export a table first, as in sqlite3 -csv -header FILE "SELECT * FROM …"'
  return `is not text, but a file of type ${kind}: convert it to CSV or JSON first`
}
