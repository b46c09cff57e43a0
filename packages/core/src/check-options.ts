// Validates the options of every public call against a zod schema, and builds all option errors. The caller supplies the schema, so this
// package does not load zod. Checks that run per message, or before any schema is loaded, are written by hand and throw the same errors.

import { WalrusError } from './errors.js'
import { tagOf } from './is-error.js'
import { isPlainObject } from './realms.js'
import { looksSecret, shown } from './shown.js'

interface Issue {
  code: string
  path: PropertyKey[]
  keys?: string[]
  errors?: Issue[][]
}

/** The parts of a zod schema that are used to describe the valid values. If the schema has a description, that is used instead. */
interface Schema {
  description?: string | undefined
  _zod: { def: Definition }
}

interface Definition {
  type: string
  innerType?: Schema
  in?: Schema
  shape?: Record<PropertyKey, Schema>
  options?: Schema[]
  entries?: Record<string, unknown>
  values?: unknown[]
  format?: string
  checks?: { _zod: { def: { check: string; value?: number; format?: string } } }[]
  params?: { wanted?: string }
}

interface Parser<Filled> {
  safeParse(value: unknown): { success: true; data: Filled } | { success: false; error: { issues: Issue[] } }
}

interface Wording {
  /** The value's name in error messages, if it is a single argument instead of an object of options. */
  name?: string
  /** Options whose values must never appear in an error message. */
  confidential?: readonly string[]
}

/** Internal options, which errors do not list. */
const UNLISTED = ['destination', 'isCommand', 'isGuest', 'mustExist']

/** Returns the options with their defaults. Throws `INVALID_ARGUMENT`, whose `field` names the wrong option. */
export function checkOptions<Filled>(schema: Parser<Filled>, options: unknown, wording: Wording = {}): Filled {
  let error: WalrusError | undefined
  try {
    const parsed = schema.safeParse(options)
    if (parsed.success) {
      error = maybeNotPlain(options, parsed.data, wording.name)
      if (error === undefined) return parsed.data
    } else error = errorOf(innermost(parsed.error.issues[0]), schema as unknown as Schema, options, wording)
  } catch (cause) {
    // A getter or a proxy trap threw.
    throw unreadableOptions(cause, wording.name)
  }
  throw error
}

/**
 * A schema reads any object as options, and one without properties, such as a `Temporal.Duration`, as empty ones. This finds the objects
 * that it has read by their copies in the result.
 */
function maybeNotPlain(given: unknown, filled: unknown, field: string | undefined): WalrusError | undefined {
  if (given === filled || !isObject(given) || !isObject(filled) || !isPlainObject(filled)) return undefined
  if (!isPlainObject(given)) return notPlain(field ?? 'options', given)
  for (const name in filled) {
    if (!isObject(filled[name])) continue
    const error = maybeNotPlain(given[name], filled[name], field === undefined ? name : `${field}.${name}`)
    if (error !== undefined) return error
  }
  return undefined
}

const isObject = (value: unknown): value is Record<string, unknown> => typeof value === 'object' && value !== null

function notPlain(field: string, value: object, call?: string): WalrusError {
  const tag = tagOf(value)
  const kind = typeof tag === 'string' && /^[\w.]{1,40}$/.test(tag) ? tag : 'a class'
  return invalid(field, `${field} must be a plain object, such as a literal; got an instance of ${kind}`, call)
}

/**
 * Throws unless `options` is a plain object with no other names than `known`. For nested options, `within` is the outer option's name
 * followed by a dot. This may run for each message, so it allocates nothing.
 */
export function checkOptionNames(options: unknown, known: readonly string[], call?: string, within = ''): void {
  const field = within === '' ? 'options' : within.slice(0, -1)
  if (!isObject(options)) throw invalidOption(field, 'an object', options, call)
  let error: WalrusError | undefined
  try {
    if (!isPlainObject(options)) error = notPlain(field, options, call)
    for (const name in options) {
      // Skip names that were added to `Object.prototype`.
      if (known.includes(name) || (name in Object.prototype && !Object.hasOwn(options, name))) continue
      error ??= unknownOption(within + name, known, call)
    }
  } catch (cause) {
    throw unreadableOptions(cause, field)
  }
  if (error !== undefined) throw error
}

/** Pass the function's name as `call` if the option's name alone is ambiguous. */
export function invalidOption(field: string, wanted: string, value: unknown, call?: string): WalrusError {
  return invalid(field, `${field} must be ${wanted}; got ${shown(value)}`, call)
}

export function unknownOption(name: string, known: readonly string[], call?: string, field = name): WalrusError {
  const listed = known.filter((option) => !UNLISTED.includes(option))
  const which = /^[\w.-]{1,80}$/.test(name) && !looksSecret(name) ? name : 'of that name'
  const message = `there is no option ${which}; the options are ${listed.join(', ')}`
  return invalid(looksSecret(field) ? which : field, message, call)
}

export function unreadableOptions(cause: unknown, field = 'options'): WalrusError {
  return new WalrusError('INVALID_ARGUMENT', `${field} cannot be read; pass a plain value`, { field, cause })
}

const invalid = (field: string, message: string, call?: string): WalrusError =>
  new WalrusError('INVALID_ARGUMENT', call === undefined ? message : `${call}: ${message}`, { field })

/** If a union accepts objects and the value is one, reports the invalid option inside the object. */
function innermost(issue: Issue): Issue {
  const inner = issue.errors?.flat().find(({ path }) => path.length > 0)
  return inner === undefined ? issue : { ...inner, path: [...issue.path, ...inner.path] }
}

function errorOf(issue: Issue, root: Schema, options: unknown, { name, confidential }: Wording): WalrusError {
  const path: string[] = []
  let schema = root
  for (const key of issue.path) {
    const inner = schema.description === undefined ? shapeOf(schema)?.[key] : undefined
    if (inner === undefined) break
    path.push(String(key))
    schema = inner
  }
  if (issue.code === 'unrecognized_keys' && issue.path.length === path.length) {
    const unknown = [...path, issue.keys![0]].join('.')
    const field = (schema.description === undefined && path.join('.')) || unknown
    const known = Object.keys(shapeOf(schema) ?? {})
    return unknownOption(unknown, known, undefined, field)
  }
  const field = path.join('.') || (name ?? 'options')
  if (confidential?.includes(path[0])) return invalid(field, `${field} must be ${wantedBy(schema)}`)
  // A string passed instead of the options may be a URL or a file's contents, and so may contain credentials.
  if (field === 'options' && typeof options === 'string')
    return invalid(field, 'options must be an object; got a string')
  const value = issue.path.reduce((outer, key) => (outer as Record<PropertyKey, unknown>)[key], options)
  return invalidOption(field, wantedBy(schema), value)
}

function shapeOf(schema: Schema): Definition['shape'] {
  const { shape, innerType, options = [] } = schema._zod.def
  return shape ?? (innerType ? shapeOf(innerType) : options.map(shapeOf).find(Boolean))
}

const wantedBy = (schema: Schema): string =>
  choicesOf(schema).reduce((text, choice, at, all) => `${text}${at < all.length - 1 ? ', ' : ' or '}${choice}`)

function choicesOf({ description, _zod: { def } }: Schema): string[] {
  const stated = description ?? def.params?.wanted
  if (stated !== undefined) return [stated]
  const inner = def.innerType ?? def.in
  if (inner !== undefined) return [...choicesOf(inner), ...(def.type === 'nullable' ? ['null'] : [])]
  if (def.options !== undefined) return def.options.flatMap(choicesOf)
  const values = def.values ?? (def.entries && Object.values(def.entries))
  if (values !== undefined) return values.map(shown)
  const checks = (def.checks ?? []).map((check) => check._zod.def)
  const find = (name: string) => checks.find(({ check }) => check === name)
  if (def.type === 'boolean') return ['true', 'false']
  if (def.type === 'string') return [find('min_length') ? 'a non-empty string' : 'a string']
  if (def.type !== 'number') return [def.type === 'array' ? 'an array' : def.type === 'null' ? 'null' : 'an object']
  const kind = (def.format ?? find('number_format')) ? 'an integer' : 'a number'
  const [min, max = Number.MAX_SAFE_INTEGER] = [find('greater_than')?.value, find('less_than')?.value]
  if (max < Number.MAX_SAFE_INTEGER) return [`${kind} ${min === undefined ? 'up' : `from ${min}`} to ${max}`]
  return [min === undefined ? kind : `${kind} of at least ${min}`]
}
