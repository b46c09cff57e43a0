// Loads a module whose default export is a handler, and calls its `onStart` and `onStop`. Runs in the handler's thread or process.

import { setEnvironmentData } from 'node:worker_threads'
import { encodeError } from '@walrus-log/core'
import { withinDeadline } from '../runtime/deadline.js'
import { simulation } from '../runtime/simulation.js'
import { type Exports, exportsOf, spawnFailed } from '../runtime/threads/module-loader.js'
import { HANDLER_THREAD, STOP_MS_MAX } from './handler-thread.js'

/** What a thread or a process provides for its modules. */
export interface ModuleServices {
  /** Resolves to the default export. */
  load(url: string): Promise<unknown>
  walrus(): unknown
}

export interface HandlerModule {
  readonly exports: Exports
  readonly handle: (...args: never[]) => unknown
  readonly hasOnStop: boolean
  /** Why a hook is not called, if one is not. */
  readonly warning: string | undefined
  /** Calls `onStop`; call it once. Resolves within `STOP_MS_MAX`, to what went wrong, if anything. */
  stop(): Promise<string | undefined>
}

/** The test kit's threads share one copy of a module. Only the first of its users calls `onStart`, and only the last calls `onStop`. */
interface Use {
  users: number
  /** The last call of a hook. */
  called: Promise<unknown>
}

const uses = new WeakMap<ModuleServices, Map<string, Use>>()

/** A function with more parameters is exported for another purpose. */
const PARAMETERS_MAX = { onStart: 1, onStop: 0 }
type HookName = keyof typeof PARAMETERS_MAX

/** Rejects with `SPAWN_FAILED`. `onStop` is then not called. */
export async function startModule(services: ModuleServices, url: string, args: unknown): Promise<HandlerModule> {
  if (!simulation.isRunning?.()) setEnvironmentData(HANDLER_THREAD, true)
  const handle = await services.load(url)
  if (typeof handle !== 'function') throw spawnFailed(url, 'its default export is not a function')
  // A CommonJS module may export its other functions as properties of its handler, where Node does not find them.
  const exports: Exports = { ...handle, ...exportsOf(url) }
  let warning: string | undefined
  const hookOf = (name: HookName): ((context?: unknown) => unknown) | undefined => {
    const hook = exports[name]
    if (typeof hook !== 'function' || hook === handle) return undefined
    if (hook.length <= PARAMETERS_MAX[name]) return hook as () => unknown
    warning = `its ${name} is not called, because it has too many parameters; export onStart({ walrus, args }) and onStop(), or use other names`
    return undefined
  }
  const [onStart, onStop] = [hookOf('onStart'), hookOf('onStop')]
  const use = useOf(services, url)
  if (use.users++ === 0)
    use.called = use.called.catch(() => {}).then(() => onStart?.({ walrus: services.walrus(), args }))
  try {
    await use.called
  } catch (cause) {
    use.users--
    throw spawnFailed(url, `its onStart failed: ${textOf(cause)}`, cause)
  }
  const stop = async (): Promise<string | undefined> => {
    if (--use.users > 0 || onStop === undefined) return undefined
    const called = withinDeadline(
      Promise.resolve().then(() => onStop()),
      STOP_MS_MAX,
    )
    use.called = called
    return called.then(
      (isInTime) => (isInTime ? undefined : `its onStop did not finish within ${STOP_MS_MAX / 1000} s`),
      (error) => `its onStop failed: ${textOf(error)}`,
    )
  }
  return {
    exports,
    handle: handle as HandlerModule['handle'],
    hasOnStop: onStop !== undefined,
    warning,
    stop,
  }
}

function useOf(services: ModuleServices, url: string): Use {
  const byUrl = uses.get(services) ?? new Map<string, Use>()
  const use = byUrl.get(url) ?? { users: 0, called: Promise.resolve() }
  uses.set(services, byUrl.set(url, use))
  return use
}

const textOf = (thrown: unknown): string => encodeError(thrown).message
