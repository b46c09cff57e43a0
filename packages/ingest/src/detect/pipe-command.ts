// Builds the shell pipeline that an error suggests for converting an input, such as `xzcat FILE | walrus ingest -`.

import { formatOfName } from '../format.js'
import type { Hints } from './hints.js'

export function pipeCommand(command: string, { path, topic, format = formatOfName(path ?? '') }: Hints): string {
  // Spell out these options, because standard input has no file name to derive them from.
  const options = `${format ? ` --format ${format}` : ''} --topic ${topic}`
  return `${command} ${path === undefined ? 'FILE' : shellWord(path)} | walrus ingest -${options}`
}

/** Quotes the text as one shell word. */
function shellWord(text: string): string {
  return /^[\w./:@%+=,-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`
}
