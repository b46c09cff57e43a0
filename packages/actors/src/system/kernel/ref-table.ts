import { type Address, addressKey } from './address.js'
import { type Post, Ref } from './ref.js'

/** Interns refs to actors that do not run in this thread. Refs are held weakly. */
export class RefTable {
  readonly #post: Post
  readonly #refs = new Map<string, WeakRef<Ref>>()
  readonly #collected = new FinalizationRegistry<string>((key) => {
    if (this.#refs.get(key)?.deref() === undefined) this.#refs.delete(key)
  })

  constructor(post: Post) {
    this.#post = post
  }

  get(address: Address): Ref {
    const key = addressKey(address.thread, address.slot, address.life)
    const known = this.#refs.get(key)?.deref()
    if (known !== undefined) return known
    const { thread, slot, life, mailboxBytes, parentThread } = address
    const ref = new Ref({ thread, slot, life, mailboxBytes, parentThread }, this.#post, null)
    this.#refs.set(key, new WeakRef(ref))
    this.#collected.register(ref, key)
    return ref
  }
}
