// Writes secret files for `walrus secret`. It uses node:fs, because `FileSystem` supports neither modes nor owners.

import fs from 'node:fs'
import { dirname } from 'node:path'
import { NodeFileSystem, shellWord, systemErrorCode, WalrusError } from '@walrus-log/core'
import { caKeyOf, keyIdOf, makeSecret, readSecrets, SECRETS_MAX } from './secret.js'
import { shownPath } from './small-file.js'

const disk = new NodeFileSystem()

const refusal = (path: string, reason: string): WalrusError =>
  new WalrusError('INVALID_ARGUMENT', `cannot write the secret file ${shownPath(path)}: ${reason}`, {
    field: 'secretFile',
  })

/** Creates a file that only its owner can read, and never overwrites one. Returns the secret's key id. */
export function createSecretFile(path: string): string {
  const secret = makeSecret()
  try {
    writeNew(path, [secret])
    disk.syncDirectory(dirname(path))
  } catch (error) {
    const code = systemErrorCode(error)
    if (code === 'EEXIST')
      throw refusal(
        path,
        `it exists; choose another path, or use 'walrus secret add ${shellWord(path)}' to change the secret`,
      )
    throw refusal(path, `${code}; check that its directory exists and is writable`)
  }
  return keyIdOf(caKeyOf(secret))
}

/** Prepends a new secret, so that new tokens use it. The file is replaced atomically. Returns the key id. */
export function addSecret(path: string): string {
  const secrets = readSecrets(disk, path)
  if (secrets.length >= SECRETS_MAX) throw refusal(path, `it has ${SECRETS_MAX} lines already; remove the old ones`)
  const secret = makeSecret()
  const target = fs.realpathSync(path)
  const next = `${target}.${process.pid}.new`
  try {
    writeNew(next, [secret, ...secrets], fs.statSync(target))
    disk.rename(next, target)
    disk.syncDirectory(dirname(target))
  } catch (error) {
    fs.rmSync(next, { force: true })
    throw refusal(
      path,
      `${systemErrorCode(error)}; run this as the file's owner, who must be able to write its directory`,
    )
  }
  return keyIdOf(caKeyOf(secret))
}

/** `like` is the file being replaced. Its owner and mode are copied, so that the node can read the new file even if root writes it. */
function writeNew(path: string, secrets: readonly string[], like?: fs.Stats): void {
  const file = fs.openSync(path, 'wx', 0o600)
  try {
    if (like !== undefined) {
      fs.fchownSync(file, like.uid, like.gid)
      fs.fchmodSync(file, like.mode & 0o777)
    }
    fs.writeFileSync(file, `${secrets.join('\n')}\n`)
    fs.fsyncSync(file)
  } catch (error) {
    fs.rmSync(path, { force: true })
    throw error
  } finally {
    fs.closeSync(file)
  }
}
