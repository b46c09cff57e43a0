// Calls the console's operations, once or by polling.

import { useEffect, useRef, useState } from 'preact/hooks'
import type { InputOf, OperationName, OutputOf } from '../dist/operations/table.js'
import type { PageSettings } from '../dist/server/respond.js'

export type { InputOf, OutputOf }

export const settings: PageSettings = JSON.parse(decodeURIComponent(document.body.dataset['settings']!))

interface CallOptions<Name extends OperationName> {
  signal?: AbortSignal
  onProgress?: (value: OutputOf<Name>) => void
}

export const LOGGED_OUT = 'LOGGED_OUT'

/** Whether a redirect, a login page or a refusal by `authorize` has come instead of the console's answer. */
const asksToLogIn = ({ type, status, headers }: Response): boolean =>
  type === 'opaqueredirect' || ([200, 401, 403].includes(status) && !headers.has('x-walrus-console'))

export async function call<Name extends OperationName>(
  name: Name,
  input: InputOf<Name>,
  { signal, onProgress }: CallOptions<Name> = {},
): Promise<OutputOf<Name>> {
  // The usual body parsers leave plain text alone, or pass it on, and so do not apply their limits for JSON.
  const headers = { 'x-walrus-console': '1', 'content-type': 'text/plain' }
  // A relative URL would inherit a user and password from the page's URL, which `fetch` refuses.
  const url = `${location.origin}${location.pathname}?call=${name}`
  const options = { method: 'POST', headers, body: JSON.stringify(input), redirect: 'manual', signal } as const
  const response = await fetch(url, options).catch(() => {
    signal?.throwIfAborted()
    throw new Error('The console does not answer. Check that its process is running.')
  })
  if (!response.headers.get('content-type')?.startsWith('application/x-ndjson')) {
    if (asksToLogIn(response))
      throw Object.assign(new Error('You are no longer logged in. Reload the page to log in again.'), {
        code: LOGGED_OUT,
      })
    throw new Error(`The server responded with ${response.status}: ${(await response.text()).slice(0, 200)}`)
  }
  const reader = response.body!.pipeThrough(new TextDecoderStream()).getReader()
  let rest = ''
  for (let read = await reader.read(); !read.done; read = await reader.read()) {
    const lines = read.value.split('\n')
    lines[0] = rest + lines[0]
    rest = lines.pop()!
    for (const message of lines.map((line) => JSON.parse(line))) {
      if ('error' in message) throw Object.assign(new Error(message.error.message), { code: message.error.code })
      if ('result' in message) return message.result
      onProgress?.(message.progress)
    }
  }
  throw new Error('The connection closed before the response was complete.')
}

export interface Loaded<Value> {
  /** The last successful result. It is kept if a later call fails. */
  value?: Value
  error?: Error & { code?: string }
}

/** Fires after an action, so that every view reloads. The event's `detail` is the topic. */
export const changes = new EventTarget()

/** Calls `step` until the view unmounts, waiting for the delay that it returns. Polling backs off if calls are slow, and pauses in a hidden tab. */
export function usePolling(
  step: (signal: AbortSignal, changed?: string) => Promise<number | undefined>,
  key: string,
): void {
  const latest = useRef(step)
  latest.current = step
  useEffect(() => {
    let running = new AbortController()
    let timer: ReturnType<typeof setTimeout> | undefined
    const run = async (changed?: string): Promise<void> => {
      clearTimeout(timer)
      running.abort()
      running = new AbortController()
      const { signal } = running
      const beganMs = performance.now()
      const everyMs = await latest.current(signal, changed)
      if (everyMs === undefined || signal.aborted) return
      const again = (): void => {
        if (document.hidden) timer = setTimeout(again, 500)
        else void run()
      }
      timer = setTimeout(again, Math.max(everyMs, Math.min(3 * (performance.now() - beganMs), 10 * everyMs)))
    }
    const onChange = (event: Event): void => void run((event as CustomEvent<string>).detail)
    void run()
    changes.addEventListener('change', onChange)
    return () => {
      changes.removeEventListener('change', onChange)
      clearTimeout(timer)
      running.abort()
    }
  }, [key])
}

export function useCall<Name extends OperationName>(
  name: Name,
  input: InputOf<Name>,
  everyMs?: number,
): Loaded<OutputOf<Name>> {
  const key = JSON.stringify([name, input])
  const [state, setState] = useState<Loaded<OutputOf<Name>> & { key?: string }>({})
  usePolling(async (signal) => {
    try {
      setState({ key, value: await call(name, input, { signal }) })
    } catch (error) {
      if (!signal.aborted)
        setState((before) => ({ key, value: before.key === key ? before.value : undefined, error: error as Error }))
    }
    return everyMs
  }, key)
  return state.key === key ? state : {}
}

/** Runs a search. `value` is the result so far, and is kept after `cancel`. */
export function useSearch<Name extends 'search' | 'find'>(
  name: Name,
  input: InputOf<Name>,
  attempt = 0,
): Loaded<OutputOf<Name>> & { isRunning: boolean; cancel(): void } {
  const key = JSON.stringify([input, attempt])
  const [state, setState] = useState<Loaded<OutputOf<Name>> & { key?: string; isOver?: boolean }>({})
  const cancelling = useRef(new AbortController())
  usePolling(async (ended) => {
    cancelling.current = new AbortController()
    const signal = AbortSignal.any([ended, cancelling.current.signal])
    try {
      setState({
        key,
        value: await call(name, input, { signal, onProgress: (value) => setState({ key, value }) }),
        isOver: true,
      })
    } catch (error) {
      const failure = signal.aborted ? undefined : (error as Error)
      if (!ended.aborted)
        setState((before) => ({
          key,
          value: before.key === key ? before.value : undefined,
          error: failure,
          isOver: true,
        }))
    }
    return undefined
  }, key)
  const own = state.key === key ? state : {}
  return { ...own, isRunning: !own.isOver, cancel: () => cancelling.current.abort() }
}
