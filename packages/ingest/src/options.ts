import { basename, extname } from 'node:path'
import type { StoreOptions, Walrus } from '@walrus-log/actors'
import { type Cleanup, checkOptions, type Durability, PARTITIONS_MAX, WalrusError } from '@walrus-log/core'
import { FORMATS, type Format, nameUnpacked } from './format.js'
import { STANDARD_INPUT } from './input.js'
import { EVERY_MS_MAX, PRODUCERS_MAX, SKIP_LINES_MAX } from './limits.js'
import * as z from './schema.js'

const durability = z.union([
  z.enum(['none', 'os', 'disk', 'store']),
  z.strictObject({ everyMs: z.number().int().min(1).max(EVERY_MS_MAX) }),
])

/** A client's TLS settings. Certificates and keys are PEM, not paths. */
export interface TlsOptions {
  /** The CAs to trust. Default: none. */
  ca?: string | Uint8Array | undefined
  /** A client certificate. Its common name must be the name of a token, and the client gets that token's permissions. Default: none. */
  cert?: string | Uint8Array | undefined
  /** The private key of `cert`. Default: none. */
  key?: string | Uint8Array | undefined
  /** The name that each node's certificate must have. Default: the host in the node's address. */
  servername?: string | undefined
}

/** Options of `ingest`. They are the flags of `walrus ingest` in camel case; see docs/reference/command.md. */
export type IngestOptions = {
  /** Files to read, or `-` for standard input. Default: the sample flights in a clone of the repository. */
  files?: string[] | undefined
  /** Directory of the log, or its `s3://bucket/prefix`. Default: `./data`. */
  dir?: string | undefined
  /**
   * A log or cluster that is open in this thread. It stays open. Cannot be combined with `dir`, `namespace`, `store`, `cluster`,
   * `timeoutMs` or credentials. Default: `ingest` opens and closes the log itself.
   */
  walrus?: Walrus | undefined
  /** The log's object store, as for `Walrus.open`. Default: none. */
  store?: string | StoreOptions | undefined
  /** Namespace within that directory. Default: `$WALRUS_INSTANCE_KEY`, or `'default'`. */
  namespace?: string | undefined
  /** Write to a cluster instead of a local log: the addresses of some nodes, as for `Cluster.connect`. Default: none. */
  cluster?: string[] | undefined
  /** With `cluster`: timeout of each call, in milliseconds. Default: 30,000. */
  timeoutMs?: number | undefined
  /** With `cluster`: a token, as for `Cluster.connect`. Default: `WALRUS_TOKEN` or `WALRUS_TOKEN_FILE`. */
  token?: string | undefined
  /** With `cluster`: the path of a file that contains the token. Default: `$WALRUS_TOKEN_FILE`. */
  tokenFile?: string | undefined
  /** With `cluster`: the cluster's secret, instead of a token. Default: none. */
  secret?: string | undefined
  /** With `cluster`: the path of a file that contains the secret. Default: none. */
  secretFile?: string | undefined
  /** With `cluster`: TLS settings, as for `Cluster.connect`. Default: none. */
  tls?: TlsOptions | undefined
  /** Topic to append to. Default: the name of the first file, without its extension. */
  topic?: string | undefined
  /** Format of the files. Default: detected from each file's name and first bytes. */
  format?: Format | undefined
  /** Text encoding, as `TextDecoder` names it. Default: UTF-8. */
  encoding?: string | undefined
  /** Field separator of CSV. Default: detected from the header. */
  delimiter?: string | undefined
  /** Whether quotes enclose CSV fields (`'double'`) or are ordinary characters (`'none'`). Default: detected. */
  quote?: 'double' | 'none' | undefined
  /** Column names, for CSV without a header. Default: the names in the header. */
  columns?: string[] | undefined
  /** Lines to skip before the CSV header. Default: detected. */
  skipLines?: number | undefined
  /** Also store the CSV rows that look like notes, totals, units, headers, another table or a cut last row. Default: false. */
  allRows?: boolean | undefined
  /** Path of the array of records in a JSON object, as in `data.items`. Default: `features` for GeoJSON, and otherwise none. */
  records?: string | undefined
  /** Partitions of a new topic. Default: one per core, at least 2. */
  partitions?: number | undefined
  /** When this run's records are acknowledged, unless the topic's own setting is stronger. Default: that setting, or the log's default. */
  durability?: Durability | undefined
  /** Compression of sealed segments. Default: the topic's setting, or `'none'` for a new topic. */
  compression?: 'none' | 'lz4' | 'zstd' | undefined
  /** `'compact'` eventually keeps only the latest record of each key. Default: the topic's setting, or `'delete'` for a new topic. */
  cleanup?: Cleanup | undefined
  /** Threads that parse and send. Default: chosen from the size of the input and the number of cores. */
  producers?: number | undefined
  /** Field to use as the key. Records with the same key go to one partition, in input order. Default: none. */
  key?: string | undefined
  /** Stop at the first rejected record. All records before it are written, and none after it. Default: false. */
  strict?: boolean | undefined
  /** Continue from the point where an earlier run over the same files finished or was killed. An unterminated last line may wait for a later run; see docs/reference/ingest.md. Default: false. */
  resume?: boolean | undefined
  /** Read the records back and compare them with the input. Default: true. */
  verify?: boolean | undefined
}

const ingestOptions = z.strictObject({
  files: z.array(z.string().min(1)).default([]).describe('the names of files'),
  dir: z.string().min(1).default('./data').describe('the path of a directory'),
  walrus: z
    .custom<Walrus>((given) => typeof (given as Partial<Walrus> | null)?.handle === 'function')
    .optional()
    .describe('an open log'),
  // Checked by `Walrus.open`.
  store: z.custom<IngestOptions['store']>().optional(),
  namespace: z.string().optional().describe('a name'),
  cluster: z.array(z.string()).min(1).optional().describe("a list of addresses such as ['127.0.0.1:8080']"),
  timeoutMs: z.number().int().min(1).optional().describe('a number of milliseconds, at least 1'),
  token: z.string().optional(),
  tokenFile: z.string().optional().describe('the path of a file'),
  secret: z.string().optional(),
  secretFile: z.string().optional().describe('the path of a file'),
  // Checked by `Cluster.connect`.
  tls: z.custom<IngestOptions['tls']>().optional(),
  topic: z.string().optional().describe('a name'),
  format: z.enum(FORMATS).optional(),
  encoding: z
    .string()
    .refine(isEncoding)
    .optional()
    .describe('the name of an encoding, such as windows-1252 or utf-16le'),
  delimiter: z
    .string()
    .regex(/^[\t\x20\x21\x23-\x7e]$/)
    .optional()
    .describe('one ASCII character that is not the quote'),
  quote: z.enum(['double', 'none']).optional(),
  columns: z
    .array(z.string())
    .min(1)
    .refine((names) => new Set(names).size === names.length)
    .optional()
    .describe('names of columns, each once'),
  skipLines: z.number().int().min(0).max(SKIP_LINES_MAX).optional(),
  allRows: z.boolean().default(false),
  records: z.string().min(1).optional().describe('the name of a list'),
  partitions: z.number().int().min(1).max(PARTITIONS_MAX).optional(),
  durability: durability
    .optional()
    .describe(`disk, os, none, store, or 1 to ${EVERY_MS_MAX} milliseconds between two syncs`),
  compression: z.enum(['none', 'lz4', 'zstd']).optional(),
  cleanup: z.enum(['delete', 'compact']).optional(),
  producers: z.number().int().min(1).max(PRODUCERS_MAX).optional(),
  key: z.string().min(1).optional().describe('the name of a field'),
  strict: z.boolean().default(false),
  resume: z.boolean().default(false),
  verify: z.boolean().default(true),
} satisfies { [Name in keyof IngestOptions]-?: z.ZodType<unknown, IngestOptions[Name]> })

export type FilledIngestOptions = Readonly<z.output<typeof ingestOptions>>

export const CREDENTIALS = ['token', 'tokenFile', 'secret', 'secretFile', 'tls'] as const

const OPENING = ['dir', 'namespace', 'store', 'cluster', 'timeoutMs', ...CREDENTIALS] as const

/** Fills in the defaults. Throws `INVALID_ARGUMENT`. */
export function fillOptions(options: IngestOptions): FilledIngestOptions {
  const filled = checkOptions(ingestOptions, options, { confidential: CREDENTIALS })
  if (filled.key !== undefined && filled.format === 'lines') {
    throw invalid('key', 'option key: plain lines have no fields; choose another format, or leave the key out')
  }
  const other = filled.walrus && OPENING.find((name) => options[name] !== undefined)
  if (other !== undefined)
    throw invalid(other, `option ${other} is for opening a log; leave it out, or leave out walrus`)
  if (filled.cluster === undefined) {
    const unused = CREDENTIALS.find((name) => filled[name] !== undefined)
    if (unused !== undefined)
      throw invalid(unused, `option ${unused} is for a cluster; set cluster too, or leave it out`)
    return Object.freeze(filled)
  }
  if (options.dir !== undefined || options.namespace !== undefined) {
    throw invalid('cluster', 'option cluster: dir and namespace are for a local log; leave them out')
  }
  if (options.store !== undefined)
    throw invalid('store', "option store: a cluster's nodes have their own store; leave it out")
  return Object.freeze({ ...filled, dir: filled.cluster.join() })
}

function isEncoding(label: string): boolean {
  try {
    new TextDecoder(label)
    return true
  } catch {
    return false
  }
}

const NON_ASCII_LETTER = /[^\P{L}A-Za-z]/u

/**
 * Derives a topic name from a file name, replacing invalid characters with `_`. Throws `INVALID_ARGUMENT` if the name contains a non-ASCII
 * letter, because different files could then map to the same topic.
 */
export function topicOf(file: string): string {
  if (file === STANDARD_INPUT) return 'stdin'
  if (NON_ASCII_LETTER.test(basename(file))) {
    throw invalid(
      'topic',
      `option topic: no topic can be named after ${basename(file)}; name one with --topic. Nothing was written`,
    )
  }
  const unpacked = nameUnpacked(file)
  const name = basename(unpacked, extname(unpacked)).replace(/[^A-Za-z0-9._-]/g, '_')
  return name.replace(/^[.-]+/, '').replace(/\.+$/, '') || 'topic'
}

export function invalid(field: string, message: string): WalrusError {
  return new WalrusError('INVALID_ARGUMENT', message, { field })
}
