// A single host records the features of queues in the cursor log's settings. That keeps out the releases that would mishandle them.

import { CURSOR_TOPIC, type TopicConfig } from '@walrus-log/core'
import type { SharedFeature } from '../log-options.js'

export async function usesFeature(
  host: { settingsOf(name: string): Promise<TopicConfig> },
  feature: SharedFeature,
): Promise<boolean> {
  // Damaged settings are reported when the cursor log is opened.
  const config = await host.settingsOf(CURSOR_TOPIC).catch(() => undefined)
  return config?.features?.includes(feature) === true
}
