// What one thread's ports know of the node's security. Thread 0 and each further data thread have one.

import { isDeepEqual } from '@walrus-log/core'
import type { Machine } from '../../machine.js'
import type { AdmissionReport } from '../../net/access/admission.js'
import type { LinkSecurity } from '../../net/proofs.js'
import type { AccessState } from '../../security/access.js'
import { Authenticator } from '../../security/authenticator.js'
import type { TlsServerSettings } from '../../tls.js'
import { GONE_MS } from '../options.js'

/** Goes from the node's thread to the others whenever a part changes. It has the secret, so it is never logged or stored. */
export interface SecurityState {
  /** Undefined without a secret. */
  tls: TlsServerSettings | undefined
  /** Whether node links may be plain. `access` says the same for clients. */
  allowPlain: boolean
  access: AccessState
}

/** The incoming connections and the refusals of one or more threads. */
export interface PortReports {
  clients: AdmissionReport
  nodes: AdmissionReport
}

/**
 * Sends states to another thread, one at a time and skipping outdated ones, so that a thread that hangs gets the newest when it continues.
 * The returned function resolves when the thread has that state or a newer one, has ended, or has hung for `GONE_MS`.
 */
export function stateSender(
  machine: Machine,
  send: (state: SecurityState) => Promise<unknown> | undefined,
): (state: SecurityState) => Promise<void> {
  let unsent: SecurityState | undefined
  let sent: Promise<unknown> = Promise.resolve()
  const sendNewest = (): Promise<unknown> | undefined => {
    const state = unsent!
    unsent = undefined
    return send(state)
  }
  return (state) => {
    if (unsent === undefined) sent = sent.then(sendNewest).catch(() => {})
    unsent = state
    return new Promise((resolve) => {
      const timer = machine.after(GONE_MS, resolve)
      void sent.then(() => {
        timer.cancel()
        resolve()
      })
    })
  }
}

export class PortSecurity {
  /** Undefined without a secret. A node never gets or loses its secret while it runs. */
  readonly authenticator: Authenticator | undefined
  #state: SecurityState

  constructor(machine: Machine, state: SecurityState, refresh: () => Promise<void>) {
    this.#state = state
    this.authenticator = state.tls && new Authenticator({ machine, state: state.access, refresh })
  }

  /** Ends the client connections that are no longer admitted. The caller rechecks its links. */
  update(state: SecurityState): void {
    // Certificates are made once for each object, and a clone is another object.
    const isSame = isDeepEqual(state.tls, this.#state.tls)
    this.#state = isSame ? { ...state, tls: this.#state.tls } : state
    this.authenticator?.update(state.access)
  }

  readonly tls = (): TlsServerSettings | undefined => this.#state.tls

  readonly ofLinks = (): LinkSecurity => ({
    secrets: this.#state.tls?.secrets ?? [],
    allowPlain: this.#state.allowPlain,
  })
}
