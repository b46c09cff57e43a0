// The packages' fixtures, bound to the published bundle. By default they use the packages' own modules, whose classes are separate copies.

import { type KafkaOptions, listenKafka, type OpenOptions, Walrus } from 'walrus-log'
import * as logs from '../../packages/actors/test/log/fixture.js'
import * as sharers from '../../packages/cluster/test/shared/sharers.js'
import * as kafka from '../../packages/kafka/test/embedded/fixture.js'

export const openLog = (directory?: string, options?: OpenOptions) => logs.openLog(directory, options, Walrus)

export const openShared = (directory: string, options?: OpenOptions) => sharers.openShared(directory, options, Walrus)

export const listening = (walrus: Walrus, options?: KafkaOptions) => kafka.listening(walrus, options, listenKafka)
