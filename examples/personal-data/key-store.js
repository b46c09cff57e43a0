// One encryption key per customer, in a directory outside the log and its backups. It stands in for a database or a key service.
//
// An empty file marks an erased customer. A missing file is an error, so that a wrong or lost directory never looks like an erasure.
// Keys are not cached, so an erasure takes effect in every thread and process at once.
import { randomBytes, randomUUID } from 'node:crypto'
import { closeSync, fsyncSync, mkdirSync, openSync, readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { decrypt, encrypt, KEY_BYTES } from './cipher.js'

const UUID = /^[0-9a-f-]{36}$/

export class KeyStore {
  #directory

  /** @param {string} directory */
  constructor(directory) {
    mkdirSync(directory, { recursive: true, mode: 0o700 })
    this.#directory = directory
  }

  /** Returns a new customer's id. Only this method creates keys, so an erased id never gets a new key. */
  create() {
    const id = randomUUID()
    this.#write(id, 'wx', randomBytes(KEY_BYTES))
    return id
  }

  /** @param {string} id */
  erase(id) {
    this.#read(id) // refuses an unknown id
    this.#write(id, 'w', Buffer.alloc(0))
  }

  /**
   * Throws if the customer is erased.
   *
   * @param {string} id
   * @param {string} text
   */
  encrypt(id, text) {
    const key = this.#read(id)
    if (key === undefined) throw new Error(`customer ${id} is erased`)
    return encrypt(key, text)
  }

  /**
   * Returns undefined if the customer is erased.
   *
   * @param {string} id
   * @param {string} ciphertext
   */
  decrypt(id, ciphertext) {
    const key = this.#read(id)
    return key && decrypt(key, ciphertext)
  }

  /** @param {string} id */
  #read(id) {
    const key = readFileSync(this.#fileOf(id))
    return key.length === 0 ? undefined : key
  }

  /**
   * Syncs the file and its directory, so that a power failure neither loses a key nor restores an erased one.
   *
   * @param {string} id
   * @param {'w' | 'wx'} flag
   * @param {Buffer} bytes
   */
  #write(id, flag, bytes) {
    writeFileSync(this.#fileOf(id), bytes, { flag, mode: 0o600 })
    for (const name of [this.#fileOf(id), this.#directory]) {
      const descriptor = openSync(name, 'r')
      try {
        fsyncSync(descriptor)
      } finally {
        closeSync(descriptor)
      }
    }
  }

  /** @param {string} id */
  #fileOf(id) {
    if (!UUID.test(id)) throw new Error('a customer id must be a UUID')
    return path.join(this.#directory, id)
  }
}
