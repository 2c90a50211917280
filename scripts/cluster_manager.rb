#!/usr/bin/env ruby
# frozen_string_literal: true

# Writes the files of a local cluster and starts it with `remex dev`. Accepts the options of the script of
# this name in the imitated store `raft`. See docs/reference/dialects/raft.md.

require 'open3'
require 'optparse'
require 'shellwords'

ROOT = File.expand_path('..', __dir__)
IMAGE = 'remex:0.7.0'
# Options of `remex dev`, with the options of this script that replace them in messages.
OPTIONS = { '--client-port' => '--api-port', '--peer-port' => '--rpc-port', '--name-prefix' => '--node-prefix',
            '--write' => '--cluster-dir', '--nodes' => '--cluster-size' }.freeze

options = { dir: 'local-cluster', size: 3, prefix: 'node', rpc_port: 6666, api_port: 7777, network: 'dockerraft' }
# An option with two names has the name in cluster_manager.rb and the name in setup_cluster_dir.rb.
parser = OptionParser.new do |opt|
  opt.on('--cluster-dir DIR', 'Directory of the cluster (default: local-cluster)') { |v| options[:dir] = v }
  opt.on('--cluster-size N', Integer, 'Number of nodes (default: 3)') { |v| options[:size] = v }
  opt.on('--node-prefix PREFIX', '--nodeid-prefix PREFIX', 'Nodes are PREFIX-1, PREFIX-2, ... (default: node)') do |v|
    options[:prefix] = v
  end
  opt.on('--rpc-port PORT', '--rpcport-start PORT', Integer, 'First port for the other nodes (default: 6666)') do |v|
    options[:rpc_port] = v
  end
  opt.on('--api-port PORT', '--apiport-start PORT', Integer, 'First port of the REST API (default: 7777)') do |v|
    options[:api_port] = v
  end
  opt.on('--generate', 'Write the files of the cluster (always on without --docker-mode)')
  opt.on('--launch', 'Start the nodes, in tmux if it is installed') { options[:launch] = true }
  opt.on('--run-cluster [BOOL]', TrueClass, 'The same as --launch (default: false)') { |v| options[:launch] = v != false }
  opt.on('--dry-run', 'Print the commands without starting the nodes') { options[:dry_run] = true }
  opt.on('--docker-mode', 'Run the nodes in Docker containers') { options[:docker] = true }
  opt.on('--docker-destroy', 'With --docker-mode: remove containers, volumes and network') { options[:destroy] = true }
  opt.on('--docker-network-name NAME', 'Network of the containers (default: dockerraft)') { |v| options[:network] = v }
end
begin
  unknown = parser.parse(ARGV)
  raise OptionParser::InvalidArgument, unknown.join(' ') unless unknown.empty?
  raise OptionParser::InvalidArgument, '--cluster-size must be 1 to 9' unless (1..9).cover?(options[:size])
rescue OptionParser::ParseError => e
  abort "error: #{e.message}\nhint: run: #{$PROGRAM_NAME} --help"
end

# Returns the command that runs remex: the variable REMEX, the build of this repository, or the PATH.
def remex
  built = File.join(ROOT, 'target/release/remex')
  return [ENV['REMEX']] if ENV['REMEX'].to_s != ''
  return [built] if File.executable?(built)
  return ['remex'] if installed?('remex')

  ['cargo', 'run', '--quiet', '--manifest-path', File.join(ROOT, 'Cargo.toml'),
   '--package', 'remex-cli', '--features', 'tokio/test-util', '--']
end

def installed?(program)
  ENV['PATH'].to_s.split(File::PATH_SEPARATOR).any? { |dir| File.executable?(File.join(dir, program)) }
end

# Prints a command. Runs it only with --launch and without --dry-run.
def run(command, options)
  puts command.map { |word| word.match?(%r{\A[\w./:,=@%+-]+\z}) ? word : word.shellescape }.join(' ')
  return if options[:dry_run] || !options[:launch]

  exit 1 unless system(*command)
end

def run_in_docker(options)
  names = (1..options[:size]).map { |number| "#{options[:prefix]}-#{number}" }
  if options[:destroy]
    options = options.merge(launch: true)
    run(['docker', 'rm', '--force', '--volumes', *names], options)
    run(['docker', 'volume', 'rm', '--force', *names], options)
    run(['docker', 'network', 'rm', options[:network]], options)
    return
  end
  has_network = options[:dry_run] ||
                system('docker', 'network', 'inspect', options[:network], out: File::NULL, err: File::NULL)
  run(['docker', 'network', 'create', options[:network]], options) unless has_network
  names.each_with_index do |name, at|
    port = options[:api_port] + at
    settings = {
      NAME: name, ADVERTISE: "http://localhost:#{port}", PEER_ADVERTISE: "#{name}:7481",
      JOIN: names.map { |node| "#{node}:7481" }.join(','), EXPECT: names.size,
      MAX_KEY_CHARS: 4096, MAX_VALUE_BYTES: '1536KiB'
    }
    settings = settings.reject { |setting, _| names.size == 1 && %i[JOIN EXPECT].include?(setting) }
    run(['docker', 'run', '--detach', '--name', name, '--hostname', name, '--network', options[:network],
          '--publish', "127.0.0.1:#{port}:7480", '--volume', "#{name}:/var/lib/remex",
          *settings.flat_map { |setting, value| ['--env', "REMEX_#{setting}=#{value}"] }, IMAGE], options)
  end
end

if options[:docker]
  run_in_docker(options)
  exit
end

printed, messages, status = Open3.capture3(
  *remex, 'dev', '--write', options[:dir], '--as', 'raft', '--nodes', options[:size].to_s,
  '--name-prefix', "#{options[:prefix]}-", '--client-port', options[:api_port].to_s, '--peer-port', options[:rpc_port].to_s
)
warn messages.gsub(/--[a-z-]+/) { |option| OPTIONS.fetch(option, option) }
print printed
exit status.exitstatus || 1 unless status.success?
if options[:launch] && !options[:dry_run]
  exec(*remex, 'dev', '--keep', options[:dir], *(['--tmux'] if installed?('tmux')))
end
