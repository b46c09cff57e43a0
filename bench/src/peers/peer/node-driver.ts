import { fileURLToPath } from 'node:url'
import type { Command } from '../peer.js'

const DRIVER = fileURLToPath(new URL('../node-driver/driver.js', import.meta.url))
/**
 * Size of libuv's thread pool, on which `fs.WriteStream` writes and syncs. Each sync occupies a thread, so the default of four threads would make
 * ten producers wait for each other.
 */
const POOL_THREADS = 32

export function nodeDriver(engine: string): Command {
  return {
    file: process.execPath,
    arguments: [DRIVER, engine],
    environment: { UV_THREADPOOL_SIZE: String(POOL_THREADS) },
  }
}
