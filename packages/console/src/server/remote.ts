// How a command reaches the application that holds a log's lock. The application's console leaves its address and a token in the log's
// directory, in a file that only its own user can read.

import { randomUUID } from 'node:crypto'
import { readFile, rename, rm, stat, writeFile } from 'node:fs/promises'
import { type IncomingMessage, request } from 'node:http'
import path from 'node:path'
import { createInterface } from 'node:readline'
import { decodeError, inOrder, LOCK_FILE, systemErrorCode, unlessAborted, WalrusError } from '@walrus-log/core'
import type { OperationCall } from '../operations/table.js'

/** Topic names cannot begin with a dot, so this name cannot collide with a topic. */
const NOTE_FILE = '.console'
const NOTE_BYTES_MAX = 4096

export interface ConsoleNote {
  pid: number
  url: string
  readOnly: boolean
  /** The inode of the lock file. A copy of the directory has a different inode, so the note is ignored there. */
  lock: string
}

/** This thread's consoles and their note files, oldest first. */
const live = new Map<ConsoleNote, string>()
const oneByOne = inOrder()

/** Writes the note, and resolves to a function that removes it. A cluster client has no directory, and needs no note. */
export async function announce(directory: string, url: string, readOnly: boolean): Promise<() => Promise<void>> {
  const lock = await lockOf(directory)
  if (lock === undefined) return async () => {}
  const file = path.join(directory, NOTE_FILE)
  const note = { pid: process.pid, url, readOnly, lock }
  live.set(note, file)
  try {
    await oneByOne(() => updateNote(file))
  } catch (error) {
    live.delete(note)
    throw error
  }
  return () =>
    oneByOne(async () => {
      live.delete(note)
      // Update the note only if it is still ours, because another application may have replaced it.
      if ((await readNote(directory))?.url === url) await updateNote(file).catch(() => {})
    })
}

/** Commands go to the newest console, but a writable console takes precedence over a read-only one. */
async function updateNote(file: string): Promise<void> {
  const notes = [...live.keys()].filter((note) => live.get(note) === file)
  const note = notes.findLast(({ readOnly }) => !readOnly) ?? notes.at(-1)
  if (note === undefined) return rm(file, { force: true })
  // The processes of a shared log may do this at the same time.
  const unfinished = `${file}.${randomUUID()}.tmp`
  try {
    await writeFile(unfinished, JSON.stringify(note), { mode: 0o600, flag: 'wx' })
    await rename(unfinished, file)
  } finally {
    await rm(unfinished, { force: true })
  }
}

/** Returns an id that distinguishes a log's directory from a copy of it or a restored version. */
export const lockOf = (directory: string): Promise<string | undefined> =>
  stat(path.join(directory, LOCK_FILE), { bigint: true }).then(
    ({ ino }) => String(ino),
    () => undefined,
  )

/** Returns undefined if there is no note, or this user may not read it. The note may be stale if its application was killed. */
export async function readNote(directory: string): Promise<ConsoleNote | undefined> {
  const file = path.join(directory, NOTE_FILE)
  try {
    if ((await stat(file)).size > NOTE_BYTES_MAX) return undefined
    const note = JSON.parse(await readFile(file, 'utf8')) as ConsoleNote
    return new URL(note.url).protocol === 'http:' && note.lock === (await lockOf(directory)) ? note : undefined
  } catch {
    return undefined
  }
}

/** Pings the application to detect a stall, since real operations have no time limit. Rejects with `NOT_CONNECTED` if there is no answer, and with its `pid` if it still listens. */
export async function requireAnswering(note: ConsoleNote, withinMs: number, signal: AbortSignal): Promise<void> {
  const late = new AbortController()
  const timer = setTimeout(() => late.abort(), withinMs)
  try {
    await unlessAborted(signal, callConsole(note, 'ping', {}, { signal: late.signal, progress: () => {} }))
  } catch (cause) {
    signal.throwIfAborted()
    if (systemErrorCode(cause) === 'NOT_CONNECTED') throw cause
    throw new WalrusError('NOT_CONNECTED', `the console of process ${note.pid} does not answer`, {
      cause,
      pid: note.pid,
    })
  } finally {
    clearTimeout(timer)
    late.abort()
  }
}

/** Rejects with `NOT_CONNECTED` if the console did not receive the call, and with `UNKNOWN_OUTCOME` if it received it but did not answer. */
export async function callConsole(
  { url, pid }: ConsoleNote,
  name: string,
  input: unknown,
  { signal, progress }: OperationCall,
): Promise<unknown> {
  let isConnected = false
  let failure: Error | undefined
  try {
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      const headers = { 'x-walrus-console': '1', 'content-type': 'application/json' }
      request(`${url}?call=${name}`, { method: 'POST', headers, signal, agent: false }, resolve)
        .on('socket', (socket) => socket.once('connect', () => (isConnected = true)))
        .on('error', reject)
        .end(JSON.stringify(input))
    })
    if (response.headers['content-type'] !== 'application/x-ndjson') {
      isConnected = false
      response.destroy()
      throw new Error('another server has its port')
    }
    const lines = createInterface({ input: response })
    response.once('close', () => lines.close())
    for await (const line of lines) {
      const message = JSON.parse(line)
      if ('progress' in message) progress(message.progress, true)
      else if ('error' in message) failure = decodeError(message.error)
      else return message.result
    }
    if (failure === undefined) throw new Error('the connection has ended')
  } catch (cause) {
    signal.throwIfAborted()
    const who = `the console of process ${pid}`
    if (!isConnected)
      throw new WalrusError('NOT_CONNECTED', `${who} cannot be reached (${(cause as Error).message})`, { cause })
    const message = `${who} has not answered (${(cause as Error).message}), so the outcome is unknown; check it before you retry`
    throw new WalrusError('UNKNOWN_OUTCOME', message, { cause })
  }
  throw failure
}
