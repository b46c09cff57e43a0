// A topic's pending dead letters, by error and one by one.

import type { JSX } from 'preact'
import { useCall } from '../calls.js'
import { count } from '../format.js'
import { failedByLink, upTo, useLive } from '../live.js'
import { Await, Card, Heading, Key, Note, Preview, Table, Text, Time } from '../parts.js'
import { href, type Params } from '../route.js'
import { LetterActions } from './letter-actions.js'
import { RecordLink } from './records.js'
import { Tabs } from './topic.js'

/** Keeps the first view fast however many letters there are. A selection, and an action's preview, count all of them. */
const EXAMINED_MAX = 20_000
const POLL_MS = 3000
const ALL_POLL_MS = 15_000
const ERRORS_SHOWN = 100

export function LettersView({ topic = '', source, group, pattern, all }: Params): JSX.Element {
  const choice = { topic, source, group, pattern }
  const overview = useLive().value
  const countsAll = (source ?? group ?? pattern ?? all) !== undefined
  const loaded = useCall(
    'deadLetters',
    { ...choice, examineMax: countsAll ? undefined : EXAMINED_MAX },
    countsAll ? ALL_POLL_MS : POLL_MS,
  )
  return (
    <>
      <Heading kind="Dead letters" title={topic}>
        {Boolean(loaded.value?.count) && (
          <LetterActions choice={choice} all={pattern === undefined ? ' all' : ' these'} />
        )}
      </Heading>
      <Tabs topic={topic} current="letters" />
      <Await of={loaded}>
        {({ count: chosen, pending, isComplete, errors, letters }) => (
          <>
            <Card
              title="By error"
              aside={
                pattern === undefined ? (
                  `${upTo({ isComplete })}${count(pending)} pending`
                ) : (
                  <a href={href('letters', { topic })}>Show all {isComplete && count(pending)}</a>
                )
              }
            >
              <Table
                isComplete={isComplete && errors.length <= ERRORS_SHOWN}
                head={['*Error', 'Group', '#Letters', 'Last', '']}
                empty="No dead letter is pending."
                rows={errors
                  .slice(0, ERRORS_SHOWN)
                  .map(({ pattern, example, topic: source, group, count: each, lastAt }) => [
                    <a
                      key="error"
                      class="error"
                      title={example}
                      href={href('letters', { topic, source, group, pattern })}
                    >
                      <Text text={pattern} />
                    </a>,
                    <a key="group" href={failedByLink(overview, source, group)}>
                      <Text text={group} />
                    </a>,
                    count(each),
                    <Time key="last" ms={lastAt} isRelative />,
                    <LetterActions key="actions" choice={{ topic, source, group, pattern }} />,
                  ])}
              />
              {errors.length > ERRORS_SHOWN && <Note>These are the {ERRORS_SHOWN} most frequent errors.</Note>}
              {!isComplete && (
                <Note>
                  Only the oldest {count(EXAMINED_MAX)} of up to {count(pending)} are counted here.{' '}
                  <a href={href('letters', { topic, all: 1 })}>Count all</a>
                </Note>
              )}
            </Card>
            {letters.length > 0 && (
              <Card
                title="Letters"
                aside={chosen > letters.length ? `the oldest ${letters.length} of ${count(chosen)}` : count(chosen)}
              >
                <Table
                  isComplete={chosen <= letters.length}
                  head={['Offset', 'Failed', 'Key', '*Error and value', '']}
                  empty=""
                  rows={letters.map((record) => [
                    <RecordLink key="place" topic={topic} record={record} />,
                    <Time key="time" ms={record.timestamp} isRelative />,
                    <Key key="key" shown={record.key} />,
                    <span key="value" class="stack">
                      <Text text={record.deadLetter?.error ?? ''} />
                      <Preview shown={record.value} />
                      {record.value?.decodeError !== undefined && <span class="faint">not decoded</span>}
                    </span>,
                    <LetterActions
                      key="actions"
                      choice={{ topic, partition: record.partition, offset: record.offset }}
                    />,
                  ])}
                />
              </Card>
            )}
          </>
        )}
      </Await>
    </>
  )
}
