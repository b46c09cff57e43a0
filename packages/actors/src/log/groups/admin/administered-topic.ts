import type { LogClient } from '../../client/log-client.js'
import type { TopicPlace } from '../../client/place.js'
import type { ReadAccess } from '../../read/reader.js'

/** What the calls on a topic's groups and dead letters need of it. */
export interface AdministeredTopic {
  client: LogClient
  place: TopicPlace
  access: ReadAccess
}
