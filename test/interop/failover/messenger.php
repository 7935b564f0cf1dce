<?php
// Symfony Messenger on its Redis transport. The arguments are `produce`, `crash` or a worker's name, and the DSN.
require 'Symfony/Component/Messenger/autoload.php';
require_once 'Symfony/Component/Messenger/Bridge/Redis/autoload.php';

use Symfony\Component\Messenger\Bridge\Redis\Transport\RedisTransportFactory;
use Symfony\Component\Messenger\Envelope;
use Symfony\Component\Messenger\Handler\HandlersLocator;
use Symfony\Component\Messenger\MessageBus;
use Symfony\Component\Messenger\Middleware\HandleMessageMiddleware;
use Symfony\Component\Messenger\Stamp\DelayStamp;
use Symfony\Component\Messenger\Transport\Serialization\PhpSerializer;
use Symfony\Component\Messenger\Worker;

class Job
{
    public function __construct(public int $number) {}
}

[, $role, $dsn] = $argv;
$handle = function (Job $job) use ($role) {
    if ($role === 'crash') exit("dropped $job->number\n");
    echo "done $job->number\n";
};
$bus = new MessageBus([new HandleMessageMiddleware(new HandlersLocator([Job::class => [$handle]]))]);

// A worker ends when its connection fails. This loop stands for the process manager that starts it again.
for ($next = 0; ; usleep(100000)) {
    try {
        $transport = (new RedisTransportFactory())->createTransport($dsn, [], new PhpSerializer());
        if ($role !== 'produce') (new Worker([$transport], $bus))->run(['sleep' => 10000]);
        while ($role === 'produce') {
            $number = $next++;
            $transport->send(new Envelope(new Job($number), $number === 1 ? [new DelayStamp(500)] : []));
            echo "acknowledged $number\n";
            usleep(20000);
        }
    } catch (Exception $error) {
        echo $error->getMessage(), "\n";
    }
}
