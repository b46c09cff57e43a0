import { createHash } from 'node:crypto'

/** Tries numbers until a hash has the prefix. @param {string} previous @param {string} prefix */
function nextHash(previous, prefix) {
  for (let nonce = 0; ; nonce++) {
    const hash = createHash('sha256').update(`${previous} ${nonce}`).digest('hex')
    if (hash.startsWith(prefix)) return hash
  }
}

/**
 * @param {{ length: number, prefix: string }} input
 * @param {import('walrus-log').WorkContext<{ height: number, hash: string }>} context
 */
export default async function mine({ length, prefix }, { id, walrus, saved, save, progress }) {
  const blocks = await walrus.topic('blocks', { codec: 'json', partitions: 1 })
  let { height, hash } = saved ?? { height: 0, hash: id }
  while (height < length) {
    progress(height / length)
    hash = nextHash(hash, prefix)
    height++
    await blocks.append({ chain: id, height, hash, pid: process.pid })
    await save({ height, hash }) // rejects during a deploy, and the next worker continues from here
  }
  return hash
}
