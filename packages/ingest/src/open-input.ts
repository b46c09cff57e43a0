import { isWalrusError } from '@walrus-log/core'
import { detectLayout } from './detect/detect.js'
import type { Hints } from './detect/hints.js'
import type { OpenInput } from './feed/feeder.js'
import { WAITING_NOTE, wholeLinesBytes } from './feed/last-line.js'
import { headSampleOf } from './head-sample.js'
import { type Input, unpacked } from './input.js'
import type { Layout } from './layout.js'
import { listed } from './listed.js'
import { invalid } from './options.js'
import { holeBytesOf, openSource } from './source.js'

/** How many bytes of an input are read to detect its layout. More are read if the header is longer. */
const HEAD_BYTES = 256 * 1024
const HEAD_BYTES_MAX = 64 * 1024 * 1024

const NO_LAYOUT: Layout = {
  format: 'lines',
  headBytes: 0,
  table: undefined,
  list: undefined,
  isOldMac: false,
  isEmpty: false,
  text: '',
  notes: [],
}

/** The options that affect detection. The input has its own encoding. */
type OpenSettings = Omit<Hints, 'name' | 'path' | 'encoding'> & {
  /** Return a file that detection refuses with its `refusal`, because an earlier run may know how to read it. */
  defersRefusal?: boolean
}

/** Opens an input and detects its layout. */
export async function openInput(
  named: Input,
  settings: OpenSettings,
  signal: AbortSignal | undefined,
): Promise<OpenInput> {
  const input = { ...(await unpacked(named, signal)) }
  const isFile = input.path !== null && input.sizeBytes !== null
  if (isFile) input.holeBytes ??= await holeBytesOf(input, signal)
  if (isFile && input.gzipBytes === undefined)
    input.headSample ??= await headSampleOf(input.path!, input.holeBytes!, input.sizeBytes!)
  try {
    const opened = await detected(input, settings, signal)
    return { ...opened, keepsStrays: settings.allRows === true && opened.layout.format === 'csv' }
  } catch (error) {
    if (!isFile || !settings.defersRefusal || !isWalrusError(error) || error.code !== 'INVALID_ARGUMENT') throw error
    return { ...input, layout: NO_LAYOUT, fileBytes: input.sizeBytes, source: undefined, refusal: error }
  }
}

async function detected(input: Input, settings: OpenSettings, signal: AbortSignal | undefined): Promise<OpenInput> {
  const { name, path, sizeBytes, gzipBytes, encoding, holeBytes = 0, aliases = [] } = input
  const hints: Hints = { ...settings, name, path: path ?? undefined, encoding }
  const isFile = path !== null && sizeBytes !== null
  const source = await openSource(input, signal)
  let layout: Layout | undefined
  try {
    for (let bytesMax = HEAD_BYTES; !layout;) {
      const { bytes, isEnd } = await source.peek(bytesMax)
      const isLast = isEnd || bytes.length >= HEAD_BYTES
      // A pipe may stall for a long time, so try with the bytes so far. For a file, wait for the full head.
      if (isLast || !isFile) layout = detectLayout({ bytes, isEnd, isLast }, hints)
      if (bytes.length === bytesMax) bytesMax *= 2
      if (bytesMax > HEAD_BYTES_MAX)
        throw invalid('files', `${name} has no complete header in its first ${bytes.length} bytes; nothing was written`)
    }
  } catch (error) {
    await source.close()
    throw error
  }
  if (!isFile) return { ...input, layout, fileBytes: sizeBytes, source }
  await source.close()
  // A compressed file is complete, whatever its last line looks like.
  const isPlain = gzipBytes === undefined
  const wholeBytes = isPlain
    ? await wholeLinesBytes({ ...input, path, sizeBytes }, layout, settings.resume ?? false)
    : sizeBytes
  const notes = [...layout.notes]
  if (aliases.length > 0) notes.unshift(`the file is also named ${listed(aliases)}, and is read once`)
  if (holeBytes > 0) notes.unshift(`the first ${holeBytes} bytes are NUL, and are skipped`)
  if (wholeBytes < sizeBytes) notes.push(WAITING_NOTE)
  const text = isPlain ? layout.text : `gzip, ${layout.text}`
  return {
    ...input,
    sizeBytes: wholeBytes,
    layout: { ...layout, text, notes },
    fileBytes: sizeBytes,
    source: undefined,
  }
}
