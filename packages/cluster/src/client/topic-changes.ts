import { CURSOR_TOPIC, type TopicRequest } from '@walrus-log/core'

/** Whether opening a topic can create or alter it. Creating the cursor log changes nothing that a caller could see. */
export const mayChangeTopic = (name: string, request: TopicRequest, create: boolean): boolean =>
  name !== CURSOR_TOPIC && (create || Object.values(request).some((value) => value !== undefined))
