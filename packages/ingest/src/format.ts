import { extname } from 'node:path'

export const FORMATS = ['ndjson', 'json', 'csv', 'lines', 'export'] as const
/**
 * Format of an input file. A record is a line of JSON, an element of a JSON array, a row of CSV, a line of text, or a record that
 * `walrus read --format` has exported.
 */
export type Format = (typeof FORMATS)[number]

const formatByExtension: Record<string, Format> = {
  '.ndjson': 'ndjson',
  '.jsonl': 'ndjson',
  '.ldjson': 'ndjson',
  '.json': 'json',
  '.geojson': 'json',
  '.csv': 'csv',
  '.tsv': 'csv',
  '.txt': 'lines',
  '.log': 'lines',
}

const COMPRESSED = /\.(?:gz|bz2|xz|zst|lz4|zip)$/i

/** Strips the extension of a compressed file. */
export const nameUnpacked = (name: string): string => name.replace(COMPRESSED, '')

/** The format that the extension implies, if any. */
export function formatOfName(name: string): Format | undefined {
  return formatByExtension[extname(nameUnpacked(name)).toLowerCase()]
}
