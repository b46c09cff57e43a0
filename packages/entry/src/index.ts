// The public API of walrus-log.

export * from '@walrus-log/actors'
export * from '@walrus-log/cluster'
export * from '@walrus-log/console'
export * from '@walrus-log/kafka'
