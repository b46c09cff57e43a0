import { WalrusError } from '#core/errors.js'
import {
  type ProducerRegistry,
  type RegisteredProducer,
  registerProducers,
} from '#core/log/producers/producer-registry.js'
import type { FileSystem } from '#core/storage/file-system.js'

/** Like `registerProducers` for a single producer, but throws if it is rejected. */
export function registerProducer(
  fs: FileSystem,
  directory: string,
  name: string,
  offsets: readonly (number | null)[],
): { producer: RegisteredProducer; registry: ProducerRegistry } {
  const { opened, registry } = registerProducers(fs, directory, [{ name, offsets }])
  const [producer] = opened
  if (producer instanceof WalrusError) throw producer
  return { producer, registry }
}
