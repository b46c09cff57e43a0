import { OpenRequests, WalrusError } from '@walrus-log/core'
import { inNoContext } from '../../runtime/async-context.js'
import { type Address, addressKey, isSameAddress } from './address.js'
import { checkActorName, checkFunction, checkText } from './checks.js'
import { control, FIND, FOUND, NAME_CHANGED, REGISTER, REGISTERED, SUBSCRIBE, UNSUBSCRIBE } from './control.js'
import { errorFrom, errorToSend } from './errors.js'
import type { KernelParts } from './parts.js'
import type { Ref } from './ref.js'

/** The thread whose kernel holds the names. */
const REGISTRY_THREAD = 0

interface Subscriber {
  readonly thread: number
  readonly subscription: number
}

/** Actors by name. Thread 0 holds the names, and other kernels query it. */
export class NameRegistry {
  readonly #kernel: KernelParts
  readonly #requests: OpenRequests<unknown>
  readonly #subscriptions = new Map<number, (ref: Ref | undefined) => void>()
  #subscriptionLast: number
  /** Thread 0 only. */
  readonly #names = new Map<string, Address>()
  readonly #namesOf = new Map<string, Set<string>>()
  readonly #subscribers = new Map<string, Subscriber[]>()

  constructor(kernel: KernelParts) {
    this.#kernel = kernel
    this.#requests = new OpenRequests(kernel.firstNumber())
    this.#subscriptionLast = kernel.firstNumber()
  }

  /** The total number of names, subscriptions and unanswered requests. */
  get count(): number {
    return this.#names.size + this.#subscriptions.size + this.#subscribers.size + this.#requests.count
  }

  /** Thread 0 only. Throws `INVALID_ARGUMENT` if the name is taken. */
  checkFree(name: string): void {
    if (this.#names.has(name)) throw nameTaken(name)
  }

  async register(name: string, address: Address): Promise<void> {
    checkActorName('register', name)
    await this.#request(REGISTER, name, address)
  }

  async find(name: string): Promise<Ref | undefined> {
    checkText('find', 'name', name)
    const address = (await this.#request(FIND, name)) as Address | undefined
    return address && this.#kernel.refTo(address)
  }

  subscribe(name: string, onChange: (ref: Ref | undefined) => void): () => void {
    checkText('subscribe', 'name', name)
    checkFunction('subscribe', 'onChange', onChange)
    const subscription = ++this.#subscriptionLast
    this.#subscriptions.set(subscription, onChange)
    this.#kernel.sendControl(REGISTRY_THREAD, control(SUBSCRIBE, subscription, name))
    return () => {
      if (!this.#subscriptions.delete(subscription)) return
      this.#kernel.sendControl(REGISTRY_THREAD, control(UNSUBSCRIBE, subscription))
    }
  }

  onRequest(from: number, kind: number, members: readonly unknown[]): void {
    switch (kind) {
      case REGISTER:
        this.#onRegister(from, members[0] as number, members[1] as string, members[2] as Address)
        break
      case FIND:
        this.#kernel.sendControl(from, control(FOUND, members[0], this.#names.get(members[1] as string)))
        break
      case SUBSCRIBE:
        this.#onSubscribe({ thread: from, subscription: members[0] as number }, members[1] as string)
        break
      case UNSUBSCRIBE:
        this.#drop((subscriber) => subscriber.thread === from && subscriber.subscription === members[0])
    }
  }

  onAnswer(kind: number, members: readonly unknown[]): void {
    if (kind === NAME_CHANGED) {
      const address = members[1] as Address | undefined
      this.#callSubscriber(members[0] as number, address == null ? undefined : this.#kernel.refTo(address))
      return
    }
    const request = members[0] as number
    if (kind === REGISTERED && members[1] != null) this.#requests.reject(request, errorFrom(members[1]))
    else this.#requests.resolve(request, members[1] ?? undefined)
  }

  /** An error from the subscriber becomes an unhandled rejection, and does not reach the code that changed the name. */
  #callSubscriber(subscription: number, ref: Ref | undefined): void {
    try {
      inNoContext(() => this.#subscriptions.get(subscription)?.(ref))
    } catch (error) {
      void Promise.reject(error)
    }
  }

  onThreadEnded(thread: number): void {
    this.#drop((subscriber) => subscriber.thread === thread)
  }

  #onEnded(key: string): void {
    const names = this.#namesOf.get(key)
    if (names === undefined) return
    this.#namesOf.delete(key)
    for (const name of names) {
      this.#names.delete(name)
      this.#publish(name, undefined)
    }
  }

  #onRegister(from: number, request: number, name: string, address: Address): void {
    const holder = this.#names.get(name)
    if (holder !== undefined && !isSameAddress(holder, address)) {
      this.#kernel.sendControl(from, control(REGISTERED, request, errorToSend(nameTaken(name))))
      return
    }
    this.#names.set(name, address)
    this.#publish(name, address)
    const key = addressKey(address.thread, address.slot, address.life)
    const names = this.#namesOf.get(key)
    if (names === undefined) {
      this.#namesOf.set(key, new Set([name]))
      // Release the name when the actor ends, or immediately if it already has.
      this.#kernel.watches.add(address, () => this.#onEnded(key))
    } else names.add(name)
    this.#kernel.sendControl(from, control(REGISTERED, request, undefined))
  }

  #onSubscribe(subscriber: Subscriber, name: string): void {
    const subscribers = this.#subscribers.get(name)
    if (subscribers === undefined) this.#subscribers.set(name, [subscriber])
    else subscribers.push(subscriber)
    this.#send(subscriber, this.#names.get(name))
  }

  #publish(name: string, address: Address | undefined): void {
    for (const subscriber of this.#subscribers.get(name) ?? []) this.#send(subscriber, address)
  }

  #send({ thread, subscription }: Subscriber, address: Address | undefined): void {
    this.#kernel.sendControl(thread, control(NAME_CHANGED, subscription, address))
  }

  #drop(isGone: (subscriber: Subscriber) => boolean): void {
    for (const [name, subscribers] of this.#subscribers) {
      const kept = subscribers.filter((subscriber) => !isGone(subscriber))
      if (kept.length === 0) this.#subscribers.delete(name)
      else this.#subscribers.set(name, kept)
    }
  }

  #request(kind: number, ...members: unknown[]): Promise<unknown> {
    return this.#requests.ask((request) =>
      this.#kernel.sendControl(REGISTRY_THREAD, control(kind, request, ...members)),
    )
  }
}

function nameTaken(name: string): WalrusError {
  return new WalrusError('INVALID_ARGUMENT', `an actor already has the name '${name}'; choose another one`, {
    field: 'name',
  })
}
