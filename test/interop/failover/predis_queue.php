<?php
// Redis's reliable queue on Predis's Sentinel client. The argument is `produce` or `work`.
require 'Predis/autoload.php';

// As in a web request, each step has a new client. Its first command is a read, which Predis sends to a replica if one is listed.
function connect(): Predis\Client
{
    $sentinels = array_map(fn ($address) => "tcp://$address", explode(',', getenv('SENTINELS')));
    return new Predis\Client($sentinels, ['replication' => 'sentinel', 'service' => getenv('MASTER')]);
}

function produce(Predis\Client $redis, int $job): void
{
    $redis->llen('jobs');
    $redis->lpush('jobs', [$job]);
    echo "acknowledged $job\n";
}

function work(Predis\Client $redis): void
{
    $job = $redis->lindex('working', 0) ?? $redis->brpoplpush('jobs', 'working', 1);
    if ($job === null) return;
    echo "done $job\n";
    $redis->lrem('working', 1, $job);
}

for ($count = 0; ; $count++) {
    try {
        $argv[1](connect(), $count);
    } catch (Predis\PredisException $error) {
        echo $error->getMessage(), "\n";
        usleep(100000);
    }
}
