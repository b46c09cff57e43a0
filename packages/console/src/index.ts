// Every thread that uses walrus-log loads this module, so each function loads its code only when it is called.

import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Topic, Walrus } from '@walrus-log/actors'
import { encodeError, invalidOption, processWarning, unknownOption } from '@walrus-log/core'
import type { FindOptions, FoundKey } from './records/find.js'
import type { SearchOptions, SearchResult } from './records/search.js'
import type {
  ConsoleFetchHandler,
  ConsoleFetchHandlerOptions,
  ConsoleHandler,
  ConsoleHandlerOptions,
} from './server/handler.js'
import type { ConsoleOptions, ConsoleServer } from './server/listen-types.js'

export type { Decode, DecodeContext } from './decode-types.js'
export type { RecordFilter } from './records/filter.js'
export type {
  FindOptions,
  FoundKey,
  JobSighting,
  LetterSighting,
  RecordSighting,
  ReminderSighting,
  ScheduledSighting,
  SearchFailure,
  ShownEntity,
  ShownReminder,
  ShownVersion,
  Sighting,
} from './records/find.js'
export type { OffsetRange, SearchOptions, SearchResult } from './records/search.js'
export type { Shown, ShownJob, ShownRecord } from './records/shown.js'
export type { ConsoleVerdict, MountOptions } from './server/handler.js'
export type {
  ConsoleFetchHandler,
  ConsoleFetchHandlerOptions,
  ConsoleHandler,
  ConsoleHandlerOptions,
  ConsoleOptions,
  ConsoleServer,
}

/**
 * Serves the web console of a log until the log closes. Meanwhile, `walrus` commands that change the log's directory run in this process
 * instead of failing with `LOCKED`. Rejects with `INVALID_ARGUMENT` if an option is invalid or the port is in use. See
 * docs/operating/console.md.
 *
 * @example
 * ```js
 * const { url } = await listenConsole(walrus, { port: 4000 })
 * ```
 */
export async function listenConsole(walrus: Walrus, options?: ConsoleOptions): Promise<ConsoleServer> {
  return (await import('./server/listen.js')).listenConsole(walrus, options)
}

/**
 * Finds the records of a topic that match a filter, on worker threads. A search that is cancelled or hits a read error still resolves, and
 * reports the offsets that it covered. Rejects with `UNKNOWN_TOPIC` or `INVALID_ARGUMENT`.
 *
 * @example
 * ```js
 * const { records, end } = await searchTopic(walrus, 'orders', { where: ['customer.id=17'] })
 * ```
 */
export async function searchTopic(
  walrus: Walrus,
  topic: string | Topic<unknown>,
  options?: SearchOptions,
): Promise<SearchResult> {
  return (await import('./records/search.js')).searchTopic(walrus, topic, options)
}

/**
 * Searches every topic for a key, on worker threads. The result also includes the key's entities, reminders and scheduled records. A topic
 * that cannot be read is listed in `failures`, and does not end the search.
 */
export async function findKey(walrus: Walrus, key: string, options?: FindOptions): Promise<FoundKey> {
  return (await import('./records/find.js')).findKey(walrus, key, options)
}

/**
 * Serves the console under any path of your own server. Throws `INVALID_ARGUMENT` if the `authorize` option is missing.
 *
 * @example
 * ```js
 * app.use('/walrus', consoleHandler(walrus, { authorize: (request) => request.user?.isAdmin === true }))
 * ```
 */
export function consoleHandler<Request extends object = IncomingMessage, Response extends object = ServerResponse>(
  walrus: Walrus,
  options: ConsoleHandlerOptions<Request, Response>,
): ConsoleHandler {
  const checked = checkedMount(walrus, options)
  let handler: ConsoleHandler | undefined
  return async (request, response) => {
    try {
      if (handler === undefined) {
        const { handlerOf } = await import('./server/handler.js')
        handler ??= handlerOf(walrus, checked)
      }
      await handler(request, response)
    } catch (error) {
      // `node:http` and Express 4 ignore a handler's promise, so a rejection would end the process.
      processWarning(`the console could not answer a request: ${encodeError(error).message}`, 'WALRUS_CONSOLE')
      const { socket } = request as Partial<IncomingMessage>
      socket?.destroy?.()
    }
  }
}

/**
 * Like `consoleHandler`, for a server whose handlers take a web `Request` and return a `Response`. Throws `INVALID_ARGUMENT` if the
 * `authorize` option is missing.
 */
export function consoleFetchHandler<Context = unknown>(
  walrus: Walrus,
  options: ConsoleFetchHandlerOptions<Context>,
): ConsoleFetchHandler<Context> {
  const checked = checkedMount(walrus, options)
  let handler: ((request: Request, context: Context) => Promise<Response>) | undefined
  return async (request: Request, context?: Context) => {
    if (handler === undefined) {
      const { fetchHandlerOf } = await import('./server/handler.js')
      handler ??= fetchHandlerOf(walrus, checked)
    }
    return handler(request, context as Context)
  }
}

function checkedMount<Options extends Record<string, unknown>>(walrus: Walrus, options: Options): Options {
  // Validate without a schema, because the callers must throw synchronously and the schemas are loaded lazily.
  const { authorize, readOnly = false, allowedHosts = [], title = '', decode, ...others } = options ?? {}
  if (typeof walrus?.handle !== 'function') throw invalidOption('walrus', 'the result of Walrus.open', walrus)
  if (typeof authorize !== 'function')
    throw invalidOption('authorize', 'a function that decides who may see and change the log', authorize)
  if (typeof readOnly !== 'boolean') throw invalidOption('readOnly', 'true or false', readOnly)
  if (typeof title !== 'string') throw invalidOption('title', 'a string', title)
  if (!Array.isArray(allowedHosts) || allowedHosts.some((host) => typeof host !== 'string'))
    throw invalidOption('allowedHosts', 'an array of host names', allowedHosts)
  if (decode !== undefined && typeof decode !== 'function') throw invalidOption('decode', 'a function', decode)
  for (const name of Object.keys(others))
    throw unknownOption(name, ['authorize', 'readOnly', 'allowedHosts', 'title', 'decode'])
  return { ...options }
}
