// AES-256-GCM. A ciphertext consists of the nonce, the encrypted bytes and the tag. It is in base64, so that every codec can store it.
import { createCipheriv, createDecipheriv, randomBytes } from 'node:crypto'

export const KEY_BYTES = 32
/** Random nonces of this length are safe for 2^32 values per key. */
const NONCE_BYTES = 12
const TAG_BYTES = 16

/** @type {(key: Buffer, text: string) => string} */
export function encrypt(key, text) {
  const nonce = randomBytes(NONCE_BYTES)
  const cipher = createCipheriv('aes-256-gcm', key, nonce, { authTagLength: TAG_BYTES })
  return Buffer.concat([nonce, cipher.update(text, 'utf8'), cipher.final(), cipher.getAuthTag()]).toString('base64')
}

/**
 * Throws if the ciphertext was changed, or was made with another key.
 *
 * @type {(key: Buffer, ciphertext: string) => string}
 */
export function decrypt(key, ciphertext) {
  const bytes = Buffer.from(ciphertext, 'base64')
  const decipher = createDecipheriv('aes-256-gcm', key, bytes.subarray(0, NONCE_BYTES), { authTagLength: TAG_BYTES })
  decipher.setAuthTag(bytes.subarray(-TAG_BYTES))
  return Buffer.concat([decipher.update(bytes.subarray(NONCE_BYTES, -TAG_BYTES)), decipher.final()]).toString()
}
