import { type Enriched, type Event, enrich, type Work } from './events.js'

export default ({ events, work }: { events: Event[]; work: Work }): Enriched[] =>
  events.map((event) => enrich(event, work))
