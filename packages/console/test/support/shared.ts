import { afterAll } from 'vitest'
import type { AtEnd } from '../../../cluster/test/support/temporary.js'

/** Made by the first test that wants it, and cleaned up after the last test of the file. */
export function shared<Value>(make: (atEnd: AtEnd) => Promise<Value>): () => Promise<Value> {
  const cleanings: Parameters<AtEnd>[0][] = []
  let made: Promise<Value> | undefined
  afterAll(async () => {
    await made?.catch(() => {})
    for (const clean of cleanings.reverse()) await clean()
  })
  return () => {
    made ??= make((clean) => void cleanings.push(clean))
    return made
  }
}
