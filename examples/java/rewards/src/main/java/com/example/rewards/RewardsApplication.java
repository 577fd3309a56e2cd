package com.example.rewards;

import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;

/** Grants one reward. Arguments: a player's number and an event id. */
@SpringBootApplication
public class RewardsApplication {
    public static void main(String[] args) {
        try (var context = SpringApplication.run(RewardsApplication.class)) {
            System.out.println(context.getBean(Shop.class).reward(Long.parseLong(args[0]), args[1]));
        }
    }
}
