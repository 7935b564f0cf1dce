# A Sidekiq application. `sidekiq -r ./sidekiq_jobs.rb` runs its jobs, and `ruby sidekiq_jobs.rb` sends them. Both read REDIS_URL.
require "sidekiq"
require "sidekiq/api"

Sidekiq.options[:poll_interval_average] = 0.5

class Record
  include Sidekiq::Worker

  def perform(name)
    Sidekiq.redis { |redis| redis.rpush("done", name) }
  end
end

class Fail
  include Sidekiq::Worker
  sidekiq_options retry: 5
  sidekiq_retry_in { 3600 }

  def perform
    raise "this job always fails"
  end
end

def wait_for(what)
  deadline = Time.now + 120
  until yield
    abort "timed out waiting for #{what}" if Time.now > deadline
    sleep 0.1
  end
end

if __FILE__ == $PROGRAM_NAME
  names = (1..20).map { |i| "job #{i}" }
  names.each { |name| Record.perform_async(name) }
  Record.perform_in(1, "scheduled")
  Fail.perform_async
  done = -> { Sidekiq.redis { |redis| redis.lrange("done", 0, -1) } }
  wait_for("the jobs") { done.call.size > names.size }
  abort "each job must run once, but these ran: #{done.call}" unless done.call.sort == [*names, "scheduled"].sort
  wait_for("the failed job's retry") { Sidekiq::RetrySet.new.map(&:klass) == ["Fail"] }
  wait_for("the worker's heartbeat") { Sidekiq::ProcessSet.new.size == 1 }
  wait_for("the statistics") { Sidekiq::Stats.new.then { |stats| [stats.processed, stats.failed, stats.enqueued] } == [22, 1, 0] }
end
