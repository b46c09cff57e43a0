// A node's secret: validates the related options, reads the secret, and watches its file.

import { statSync } from 'node:fs'
import { isLoopback, type Timer, WalrusError } from '@walrus-log/core'
import type { Machine } from '../../machine.js'
import { checkTlsNames } from '../../security/certificates.js'
import { bothNames } from '../../security/option-names.js'
import { caKeyOf, keyIdOf, parseSecrets, readSecrets } from '../../security/secret.js'
import { shownPath } from '../../security/small-file.js'
import { type FilledNodeOptions, hasSecret, isTlsOnly, type SecurityOptions } from '../options.js'

const CHECK_MS = 10_000

export class NodeSecret {
  readonly #machine: Machine
  readonly #file: string | undefined
  /** Empty if the node has no secret. A reload never empties it. */
  lines: readonly string[]
  #problem: string | undefined
  #timer: Timer | undefined

  /** Throws `INVALID_ARGUMENT` if the options conflict or the secret cannot be read. */
  constructor(machine: Machine, options: SecurityOptions) {
    checkOptions(options)
    const { secret, secretFile } = options
    this.#machine = machine
    this.#file = secretFile
    if (secretFile !== undefined) this.lines = readSecrets(machine.fs, secretFile)
    else this.lines = secret === undefined ? [] : parseSecrets(secret)
  }

  get keyIds(): string[] {
    return this.lines.map((line) => keyIdOf(caKeyOf(line)))
  }

  /** Watches the secret file. It is opened by its path each time, so a replaced file or symbolic link counts as a change. */
  watch(onChange: () => void, log: (message: string, level: 'info' | 'warn') => void): void {
    const file = this.#file
    if (file === undefined) return
    this.#timer = this.#machine.after(CHECK_MS, () => {
      this.watch(onChange, log)
      let lines: string[]
      try {
        lines = readSecrets(this.#machine.fs, file)
      } catch (error) {
        const problem = (error as Error).message.replace('INVALID_ARGUMENT: ', '')
        if (problem !== this.#problem) log(`the previous secret stays in use: ${problem}`, 'warn')
        this.#problem = problem
        return
      }
      const isNew = lines.join() !== this.lines.join()
      if (!isNew && this.#problem === undefined) return
      this.#problem = undefined
      this.lines = lines
      log(`the secret file ${isNew ? 'has changed' : 'can be read again'}; key ids: ${this.keyIds.join(', ')}`, 'info')
      if (isNew) onChange()
    })
  }

  close(): void {
    this.#timer?.cancel()
  }
}

function checkOptions(options: SecurityOptions): void {
  const { secret, secretFile, allowPlain, tlsNames = [], tlsCert, tlsKey, tlsClientCa } = options
  if (secret !== undefined && secretFile !== undefined)
    throw new WalrusError('INVALID_ARGUMENT', 'secret and secretFile are both set; keep one of them', {
      field: 'secret',
    })
  checkTlsNames(tlsNames)
  if (hasSecret(options)) return
  const given = Object.entries({ allowPlain, tlsName: tlsNames[0], tlsCert, tlsKey, tlsClientCa })
  const [field] = given.find(([, value]) => value !== undefined && value !== false) ?? []
  if (field === undefined) return
  const message = `${bothNames(field)} needs a secret; make one with 'walrus secret create PATH' and pass it as ${bothNames('secretFile')}, or leave the option out`
  throw new WalrusError('INVALID_ARGUMENT', message, { field })
}

/** Throws if strangers could use the node. All its other ports, such as those for Kafka and metrics, are on one of these two hosts. */
export function refuseIfExposed(
  options: SecurityOptions & Pick<FilledNodeOptions, 'clientHost' | 'raftHost'> & { insecure?: boolean | undefined },
): void {
  const field = (['clientHost', 'raftHost'] as const).find((name) => !isLoopback(options[name]))
  if (field === undefined || isTlsOnly(options) || options.insecure) return
  const remedy = hasSecret(options)
    ? `remove ${bothNames('allowPlain')} once the cluster is secured`
    : `make a secret with 'walrus secret create PATH' and pass it as ${bothNames('secretFile')}`
  const message = `${bothNames(field)} is ${options[field]}, where anyone who reaches this node could read, write and delete everything; ${remedy}, or accept that with ${bothNames('insecure')}`
  throw new WalrusError('INVALID_ARGUMENT', message, { field })
}

/** The startup warning about an unprotected secret file. */
export function startWarnings({ secretFile }: SecurityOptions): string[] {
  if (secretFile === undefined || !isReadableByAll(secretFile)) return []
  return [`every user of this host can read the secret file ${shownPath(secretFile)}; restrict it with 'chmod 600'`]
}

/** Group access is allowed, because that is how Kubernetes shares a secret with a container. */
function isReadableByAll(file: string): boolean {
  try {
    return process.platform !== 'win32' && (statSync(file).mode & 0o004) !== 0
  } catch {
    return false
  }
}
