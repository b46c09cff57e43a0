// Makes one call on its own connection, for a caller that knows an address but not which node is there.

import { isError, WalrusError, type WalrusErrorCode } from '@walrus-log/core'
import type { Machine } from '../../machine.js'
import { SECRETS_MAX } from '../../security/secret.js'
import { nameOf } from '../addresses.js'
import type { Link, LinkEvents } from '../link.js'
import type { Address, Hello, LinkRefusal } from '../wire/messages.js'
import { RunningLimit } from './running-limit.js'

export interface SingleCall {
  machine: Pick<Machine, 'nowMs' | 'after' | 'soon'>
  address: Address
  /** Time limit for the greeting. */
  timeoutMs: number
  dial: (events: Pick<LinkEvents, 'onHello' | 'onRefused' | 'onClosed'>) => Link
  /** Checks the node's greeting, and returns a refusal if the call must not be sent to that node. */
  check: (hello: Hello, link: Link) => { code: 'NOT_CONNECTED' | 'INVALID_ARGUMENT'; refusal: LinkRefusal } | undefined
  ask: (link: Link) => Promise<unknown>
}

const ANOTHER_TOKEN = Symbol('another token')

/** Rejects with `NOT_CONNECTED`, `UNAUTHENTICATED` or `UNTRUSTED_NODE` if the call was not sent. */
export async function callOnce(call: SingleCall): Promise<unknown> {
  for (let tokens = 0; tokens < SECRETS_MAX; tokens++) {
    const answer = await attempt(call)
    if (answer !== ANOTHER_TOKEN) return answer
  }
  throw notConnected(`${nameOf(call.address)} accepts no connection`)
}

async function attempt({ machine, address, timeoutMs, dial, check, ask }: SingleCall): Promise<unknown> {
  const name = nameOf(address)
  let link: Link | undefined
  let limit: RunningLimit | undefined
  let isUnauthenticated = false
  let isSent = false
  try {
    return await new Promise((resolve, reject) => {
      const send = (): void => {
        if (isUnauthenticated) return
        isSent = true
        ask(link!).then(resolve, reject)
      }
      limit = new RunningLimit(machine, timeoutMs, () => reject(notConnected(`no node answers at ${name}`)))
      link = dial({
        onHello: (hello) => {
          limit?.cancel()
          const objection = check(hello, link!)
          if (objection === undefined) return void machine.soon(send)
          reject(refusalError(objection.code, objection.refusal))
          return objection.refusal
        },
        onRefused: (refusal) => {
          if (refusal.code === undefined) reject(refusalError('INVALID_ARGUMENT', refusal))
          else isUnauthenticated = true
        },
        onClosed: (ending, denial) => {
          // A call that was sent may have run, even if its token has since been revoked, so it fails as if the connection had been lost.
          if (isSent) return
          if (denial !== undefined) reject(denial)
          else if (isUnauthenticated) resolve(ANOTHER_TOKEN)
          else if (link!.isGreeted) return
          else if (ending === 'nameless') reject(notConnected(`cannot resolve host ${address.host}`))
          else if (ending === 'stranger') reject(notConnected(`${name} is not the raft port of a node`))
          else reject(notConnected(`no node answers at ${name}`))
        },
      })
    })
  } finally {
    limit?.cancel()
    link?.close()
  }
}

function refusalError(code: WalrusErrorCode, { reason, isOtherCluster }: LinkRefusal): WalrusError {
  return Object.assign(new WalrusError(code, reason), isOtherCluster && { isOtherCluster })
}

/** Whether `callOnce` has failed because the node belongs to another cluster than the calling node. */
export const isOtherClusterError = (error: unknown): boolean => isError(error) && 'isOtherCluster' in error

const notConnected = (reason: string): WalrusError =>
  new WalrusError('NOT_CONNECTED', `${reason}; start a node there, or pass the address of another node`)
