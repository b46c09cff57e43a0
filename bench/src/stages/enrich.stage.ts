import type { StartContext, Topic, Transform } from 'walrus-log'
import { type Enriched, type Event, enrich, OUTPUT, type Work } from './events.js'

let output: Topic<Enriched>
let work: Work

export async function onStart({ walrus, args }: Pick<StartContext<Work>, 'walrus' | 'args'>): Promise<void> {
  output = await walrus.topic<Enriched>(OUTPUT)
  work = args
}

const handle: Transform<Event> = ({ key, value }, tx) => tx.append(output, enrich(value, work), { key: key! })

export default handle
